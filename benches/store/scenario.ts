/** `MessageStore` from JavaScript beside Apache's `DefaultMessageStore` from Java, each on one thread. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { PEER_JVM_FLAGS, PEER_VERSION, peerClassPath } from '../../__test__/interop/helpers/java-peer.js'
import { LineProcess } from '../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { repositoryRoot } from '../../__test__/support/repository.js'
import { checkRoom } from '../e2e/disk.js'
import { smallOrders } from '../e2e/real/messages.js'
import { APACHE_BROKER_HEAP } from '../e2e/servers.js'
import { roundsOption, secondsOption, warmupOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Figures, Measurement, Scenario, System } from '../runner/scenario.js'
import { tablesByFigure } from '../runner/tables.js'
import { warmMemory } from '../warm-memory.js'

/** The messages that are read and looked up. They have 1 KiB, and are in the page cache. */
const STORED = { topic: 'Stored', count: 100_000 }
const UNLIMITED = { count: Number.MAX_SAFE_INTEGER, seconds: 3_600 }
const GIB_A_SECOND = 0.7
const WINDOW_SECONDS = 1

interface Operation {
  readonly name: string
  readonly op: 'append' | 'read' | 'readFields' | 'lookUp'
  readonly request: object
}

/** The JSON of the messages, by its size. Both stores get the same. */
type Bodies = Readonly<Record<'small' | 'large', readonly string[]>>

function newBodies(): Bodies {
  const large = smallOrders().map(String)
  // These have 128 bytes.
  const small = large.map(() =>
    JSON.stringify({ id: randomUUID(), customer: randomUUID(), status: 'waiting to ship', n: 1 })
  )
  return { small, large }
}

const appends = (name: string, bodies: keyof Bodies, batch: number): Operation => ({
  name,
  op: 'append',
  request: { ...UNLIMITED, topic: 'Appended', bodies, batch }
})
const SMALL_APPENDS = appends('append, 128 bytes', 'small', 1)
const SMALL_BATCHES = appends('append, 128 bytes, batches of 32', 'small', 32)
const APPENDING = [
  SMALL_APPENDS,
  SMALL_BATCHES,
  appends('append, 1 KiB', 'large', 1),
  appends('append, 1 KiB, batches of 32', 'large', 32)
]
const READING: Operation[] = [
  { name: 'read, 1 KiB, 32 at a time', op: 'read', request: STORED },
  { name: 'read with id, tag, key and a property', op: 'readFields', request: STORED },
  { name: 'lookup by key', op: 'lookUp', request: STORED }
]

interface Outcome {
  readonly count: number
  readonly seconds: number
}

/** Starts a process for the store in a directory. */
type Launch = (directory: string) => LineProcess

interface Started {
  readonly launch: Launch
  readonly store: LineProcess
}

async function rateOf(store: LineProcess, { op, request }: Operation, seconds: number): Promise<number> {
  const outcome = await store.ask<Outcome>(op, { ...request, seconds })
  return outcome.count / outcome.seconds
}

async function openAndFill(store: LineProcess, bodies: Bodies, count: number, batch: number): Promise<number> {
  for (const [name, texts] of Object.entries(bodies)) await store.ask('keepBodies', { name, texts })
  await store.ask('open')
  const request = { ...UNLIMITED, topic: STORED.topic, count, bodies: 'large', batch }
  return (await store.ask<Outcome>('append', request)).count
}

interface Contender {
  readonly title: string
  readonly launch: Launch
  readonly isJvm: boolean
}

function systemOf(
  run: Run,
  { title, launch, isJvm }: Contender,
  bodies: Bodies,
  warmUps: readonly Operation[]
): System<Started> {
  return {
    title,
    async start(owned) {
      const directory = new TemporaryDirectory()
      const store = launch(directory.path)
      owned.push({ [Symbol.asyncDispose]: async () => directory[Symbol.dispose]() }, store)
      await openAndFill(store, bodies, STORED.count, 1)
      for (const operation of warmUps) {
        const window = (seconds: number) => rateOf(store, operation, seconds)
        await (isJvm ? run.warmUp(`${title} (${operation.name})`, window, WINDOW_SECONDS) : window(WINDOW_SECONDS))
      }
      return { launch, store }
    },
    pausedPids: ({ store }) => [store.pid]
  }
}

function measurementOf({ options }: Run, operation: Operation): Measurement<Started> {
  const seconds = options.number('seconds')
  return {
    name: operation.name,
    async measure({ store }) {
      checkRoom(seconds * GIB_A_SECOND)
      if (operation.op === 'append' && !options.quick) warmMemory(seconds * GIB_A_SECOND)
      // The machine may have evicted pages since the last round.
      if (operation.op !== 'append') await rateOf(store, operation, seconds)
      return { 'Messages a second': await rateOf(store, operation, seconds) }
    }
  }
}

/** Fills a new store, kills its process, and opens the store in another. */
async function recover(launch: Launch, bodies: Bodies, mebibytes: number): Promise<Figures> {
  using directory = new TemporaryDirectory()
  await using killed = launch(directory.path)
  const stored = await openAndFill(killed, bodies, mebibytes * 1_024, 32)
  await killed[Symbol.asyncDispose]()
  await using restarted = launch(directory.path)
  const { seconds } = await restarted.ask<Outcome>('open')
  const { count } = await restarted.ask<Outcome>('count', { topic: STORED.topic })
  if (count !== stored) throw new Error(`${count} of ${stored} messages were recovered`)
  return { 'Milliseconds to open (less is better)': seconds * 1_000 }
}

const ours: Launch = directory =>
  new LineProcess('our store', process.execPath, [join(__dirname, 'store-process.js'), directory])

async function compareStores(run: Run): Promise<void> {
  const classPath = await peerClassPath(join(repositoryRoot(), 'benches', 'store', 'java'))
  const apaches: Launch = directory => {
    const flags = [...APACHE_BROKER_HEAP, ...PEER_JVM_FLAGS, `-Duser.home=${directory}`]
    return new LineProcess("Apache's store", 'java', [...flags, '-cp', classPath, 'StoreProcess', directory])
  }
  const bodies = newBodies()
  const mebibytes = run.options.number('restart')
  run.note(`Apache RocketMQ ${PEER_VERSION}. Both stores flush asynchronously.`)
  run.note('A message has JSON, a key, a tag and three properties.')
  run.note('Appends end when the index has their last key. Reads and lookups return messages with their bodies.')
  run.note(`Reads and lookups have a store of their own, with ${STORED.count.toLocaleString('en')} messages.`)
  run.note('Recovery is timed in a new process, without the start of Node.js or of the JVM.')
  const contenders = [
    { title: 'MessageStore', launch: ours, isJvm: false },
    { title: 'DefaultMessageStore', launch: apaches, isJvm: true }
  ]
  const systemsFor = (warmUps: readonly Operation[]) => contenders.map(each => systemOf(run, each, bodies, warmUps))
  await run.measure({
    // Large bodies run the same code, and would fill the page cache.
    systems: systemsFor([SMALL_APPENDS, SMALL_BATCHES]),
    measurements: [
      ...APPENDING.map(operation => measurementOf(run, operation)),
      { name: `recovery after a kill, ${mebibytes} MiB`, measure: ({ launch }) => recover(launch, bodies, mebibytes) }
    ]
  })
  // In new stores, or the one that appends faster would have to search a fuller index.
  await run.measure({
    systems: systemsFor(READING),
    measurements: READING.map(operation => measurementOf(run, operation))
  })
}

export const store: Scenario = {
  summary: "MessageStore beside Apache's DefaultMessageStore: appends, reads, lookups by key, and recovery",
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(1),
    warmup: warmupOption(10),
    restart: { help: 'MiB of bodies in the store that is recovered', default: 256, quick: 32 }
  },
  run: compareStores,
  report: tablesByFigure
}
