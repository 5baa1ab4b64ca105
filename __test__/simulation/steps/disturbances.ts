import { randomBytes } from 'node:crypto'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { selectMessageQueueByHash } from '../../../ts/index.js'
import { FILLER_TOPIC, toInit } from '../clients/producers.js'
import type { SentMessage } from '../model/message.js'
import { DAY, HOUR, MINUTE, SECOND } from '../model/time.js'
import { LOG_FILE_BYTES, RETENTION_MS, SETTINGS, type Settings, delayOfLevel } from '../system/settings.js'
import type { World } from '../world.js'
import { NO_ARGS, step } from './define.js'
import { passTime, repairDisk, startBroker, stopBroker } from './recovery.js'
import { sendToNewTopic } from './routes.js'
import { checkOrder, track } from './sends.js'

export const DOWN_MS = fc.constantFrom(0, 0, MINUTE, 3 * HOUR, 4 * DAY, 20 * DAY)

const OUTAGE = {
  downMs: DOWN_MS,
  settings: fc.oneof({ withCrossShrink: true }, fc.constant({}), fc.record(SETTINGS, { requiredKeys: [] }))
}

async function comeBack(world: World, outage: { downMs: number; settings: Partial<Settings> }): Promise<void> {
  const { cluster, model } = world
  await cluster.advance(outage.downMs)
  cluster.settings = { ...cluster.settings, ...outage.settings }
  for (const { delay, fate } of model.messages.values()) {
    if (delay?.level === undefined) continue
    const ms = delayOfLevel(cluster.settings, delay.level)
    delay.maxMs = Math.max(delay.maxMs, ms)
    // A send that is still in flight gets the new delay.
    if (fate === 'optional') delay.minMs = Math.min(delay.minMs, ms)
  }
  await startBroker(world, cluster.master)
}

/** Runs a disturbance while so many sends to each topic are in flight. */
export function withSends(world: World, count: number, disturb: () => Promise<void> | void): Promise<void> {
  return world.producers.observing(() => disturbSends(world, count, disturb))
}

async function disturbSends(world: World, count: number, disturb: () => Promise<void> | void): Promise<void> {
  const producer = await world.producers.plain()
  const sends = count > 0 && world.lite ? [world.lite.send()] : []
  for (let round = 0; round < count; round++) {
    for (const topic of world.model.topics.keys()) {
      const message = world.model.createMixedMessage({ topic })
      if (round % 2 === 1) message.deduplicationId = `id-${message.id}`
      const sent =
        round === 2
          ? producer.send(toInit(message), selectMessageQueueByHash, message.id)
          : world.producers.sendAbortably(producer, toInit(message))
      sends.push(track(world, message, sent))
    }
    await sleep(1)
  }
  // A single broker promises no order across its restart.
  const [topic] = count > 0 && world.mode !== 'single' ? world.model.topics.keys() : []
  const keyed = topic === undefined ? undefined : sendInOrder(world, topic)
  await disturb()
  await world.wait.during('a send', Promise.all([...sends, keyed]))
  checkOrder((await keyed) ?? [], ({ key }) => key)
}

/** Sends with one key for a while, and awaits none before the next. */
async function sendInOrder(world: World, topic: string): Promise<SentMessage[]> {
  const producer = await world.producers.plain()
  const sends: Promise<SentMessage>[] = []
  for (const pauseMs of [0, 2, 10, 30, 60, 100]) {
    await sleep(pauseMs)
    const message = world.model.createMixedMessage({ topic })
    message.key = 'key-0'
    sends.push(track(world, message, world.producers.sendAbortably(producer, toInit(message))).then(() => message))
  }
  return Promise.all(sends)
}

/** Fills the current log file and lets it expire. */
export async function expireLogFile(world: World): Promise<void> {
  await repairDisk(world)
  const producer = await world.producers.plain()
  const filler = { topic: FILLER_TOPIC, body: randomBytes(LOG_FILE_BYTES / 5) }
  for (let sent = 0; sent < 6; sent++) await world.wait.retry('a send', () => producer.send(filler))
  await passTime(world, RETENTION_MS, 2)
  await passTime(world, 2 * MINUTE, 8)
}

export const SENDS = fc.nat(3)

export const DISK_FAULT = fc.record({
  operation: fc.constantFrom('write', 'read', 'sync', 'allocate'),
  path: fc.constantFrom('', 'commitlog', 'consumequeue', 'config', 'timer'),
  errno: fc.constantFrom(constants.errno.EIO, constants.errno.ENOSPC)
})

export const DISTURBANCES = {
  passTime: step(
    8,
    fc.record({ ms: fc.constantFrom(2 * SECOND, 15 * SECOND, 2 * MINUTE, HOUR, 4 * DAY) }),
    (world, { ms }) => passTime(world, ms, ms < HOUR ? 20 : 2)
  ),

  stepClock: step(
    4,
    fc.record({ ms: fc.constantFrom(-5 * SECOND, 5 * SECOND, -10 * MINUTE, 10 * MINUTE, -DAY, DAY) }),
    ({ cluster }, { ms }) => cluster.stepClock(ms)
  ),

  restart: step(4, fc.record({ sends: SENDS, ...OUTAGE }), (world, { sends, ...outage }) =>
    withSends(world, sends, async () => {
      await stopBroker(world, world.cluster.master)
      await comeBack(world, outage)
    })
  ),

  crash: step(
    6,
    fc.record({
      powerCut: fc.option(fc.nat(999), { freq: 2 }),
      sends: SENDS,
      ...OUTAGE
    }),
    (world, { powerCut, sends, ...outage }) =>
      withSends(world, sends, async () => {
        const { master, settings, diskFaults } = world.cluster
        const { link, process } = master
        // First, so that a dead broker acknowledges nothing.
        link.cut()
        await world.wait.during('a kill', process.request({ command: 'killBroker' }))
        // ASYNC_FLUSH promises only what has been flushed, so there the power goes off after a successful flush.
        const syncCommitLog = settings.flushDiskType === 'ASYNC_FLUSH'
        if (powerCut !== null && !(syncCommitLog && diskFaults.length > 0)) {
          await process.request({ command: 'powerCut', seed: powerCut, syncCommitLog })
        }
        await comeBack(world, outage)
      })
  ),

  /** Lasts until a step needs a working disk. */
  failDisk: step(4, DISK_FAULT, async (world, fault) => {
    await world.cluster.master.failDisk(fault)
    await passTime(world, 12 * SECOND, 4)
  }),

  repairDisk: step(2, NO_ARGS, repairDisk),

  retention: step(3, NO_ARGS, expireLogFile),

  /** Lasts until the next `settle`. */
  hangNameServer: step(1, NO_ARGS, async world => {
    world.cluster.nameServers[1].hang(true)
    // A master of replicas may be cut off from the other name server too.
    if (world.mode === 'single') await sendToNewTopic(world)
  }),

  dropConnections: step(2, fc.record({ sends: SENDS }), async (world, { sends }) => {
    await withSends(world, sends, () => world.cluster.master.link.dropConnections())
    // The responses to pops are lost with them, and a client does not report every failure of an outage.
    for (const subscriber of world.model.subscribers) subscriber.popLostAt = world.model.next()
  })
}
