/**
 * A quiet team's latency alone, beside another team's flood, and beside that flood at a quarter of its rate. The broker and the flood
 * have processes of their own.
 *
 * `node build/benches/quotas.js [rounds: 5] [seconds: 5]`; needs 8 GiB in TMPDIR
 */
import './optimized-addon.js'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { TemporaryDirectory } from '../__test__/interop/helpers/owned.js'
import { Admin, Producer, startServer } from '../ts/index.js'

const BODY = Buffer.alloc(1024, 'x')
const FLOOD_IN_FLIGHT = 1_024
const QUIET_EVERY_MS = 2
/** Longer than the burst of a quota. */
const WARM_UP_MS = 2_000

const keyOf = (user: string) => ({ accessKey: user, secretKey: `secret-of-${user}` })

async function startProducer(namesrvAddr: string, user: string): Promise<Producer> {
  const producer = new Producer({ namesrvAddr, producerGroup: user, credentials: keyOf(user), sendMsgTimeout: 30_000 })
  await producer.start()
  return producer
}

async function serve(): Promise<void> {
  // A server without a directory has small log files.
  using directory = new TemporaryDirectory()
  await using server = await startServer({ dataDir: directory.path, auth: { admin: keyOf('root') } })
  process.send!(server.nameServerAddress)
  await once(process, 'disconnect')
}

/** Responds to each message with its rate since the last one. */
async function flood(namesrvAddr: string): Promise<void> {
  await using producer = await startProducer(namesrvAddr, 'loud')
  let [sent, since] = [0, performance.now()]
  process.on('message', () => {
    process.send!((sent * 1000) / (performance.now() - since))
    ;[sent, since] = [0, performance.now()]
  })
  const sendOn = async (): Promise<void> => {
    for (; process.connected; sent++) await producer.send({ topic: 'loud', body: BODY })
  }
  process.send!('ready')
  await Promise.all(Array.from({ length: FLOOD_IN_FLIGHT }, sendOn))
}

async function startChild(...role: string[]): Promise<[ChildProcess & AsyncDisposable, string]> {
  const child = fork(__filename, role)
  const stop = async (): Promise<void> => void (child.disconnect(), await once(child, 'exit'))
  return [Object.assign(child, { [Symbol.asyncDispose]: stop }), (await once(child, 'message'))[0]]
}

function percentile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * share)]!
}

/** The p99 of sends at a steady pace, in milliseconds. */
async function quietP99(producer: Producer, seconds: number): Promise<number> {
  const sends: Promise<number>[] = []
  for (const end = performance.now() + seconds * 1000; performance.now() < end; await pause(QUIET_EVERY_MS)) {
    const began = performance.now()
    sends.push(producer.send({ topic: 'quiet', body: BODY }).then(() => performance.now() - began))
  }
  return percentile(await Promise.all(sends), 0.99)
}

const line = (name: string, [alone, free, freeRate, held, heldRate]: readonly number[]): string =>
  `${name}: p99 alone ${alone!.toFixed(2)} ms, beside ${Math.round(freeRate!)} sends/s ${free!.toFixed(2)} ms, ` +
  `beside ${Math.round(heldRate!)} sends/s under a quota ${held!.toFixed(2)} ms`

async function compare(rounds: number, seconds: number): Promise<void> {
  const [server, namesrvAddr] = await startChild('serve')
  await using _ = server
  await using admin = new Admin({ namesrvAddr, credentials: keyOf('root') })
  await admin.start()
  for (const team of ['quiet', 'loud']) {
    await admin.topics.create(team)
    await admin.access.createUser(team, { password: keyOf(team).secretKey })
    await admin.access.allow(`User:${team}`, [{ resource: `Topic:${team}`, actions: ['Pub'], decision: 'Allow' }])
  }
  await using quiet = await startProducer(namesrvAddr, 'quiet')
  await quietP99(quiet, 2)
  const beside = async (sendMessagesPerSecond: number | null): Promise<[p99: number, rate: number]> => {
    await admin.quotas.set({ user: 'loud' }, { sendMessagesPerSecond })
    await using loud = (await startChild('flood', namesrvAddr))[0]
    const rate = async (): Promise<number> => (loud.send('rate'), (await once(loud, 'message'))[0])
    await pause(WARM_UP_MS)
    await rate()
    return [await quietP99(quiet, seconds), await rate()]
  }
  const rows: number[][] = []
  for (let round = 1; round <= rounds; round++) {
    const [alone, free] = [await quietP99(quiet, seconds), await beside(null)]
    rows.push([alone, ...free, ...(await beside(Math.round(free[1] / 4)))])
    console.log(line(`round ${round}`, rows.at(-1)!))
  }
  const median = (column: number): number =>
    percentile(
      rows.map(row => row[column]!),
      0.5
    )
  console.log(line('median', [0, 1, 2, 3, 4].map(median)))
}

const [first = '5', second = '5'] = process.argv.slice(2)
if (first === 'serve') void serve()
else if (first === 'flood') void flood(second)
else void compare(Number(first), Number(second))
