/**
 * A quiet team's latency alone, beside another team's flood, and beside that flood at a quarter of its rate. The broker and the flood
 * have processes of their own.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin, type Producer } from '../ts/index.js'
import { BODY, keyOf, startProducer } from './quotas-process.js'
import { roundsOption, secondsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Scenario } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const P99 = 'p99 of the quiet team, ms'
const FLOOD_RATE = 'Sends a second of the flood'
const QUIET_EVERY_MS = 2
/** Longer than the burst of a quota. */
const WARM_UP_MS = 2_000

async function startChild(...role: string[]): Promise<[ChildProcess & AsyncDisposable, string]> {
  const child = fork(join(__dirname, 'quotas-process.js'), role)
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

async function compare(run: Run): Promise<void> {
  const seconds = run.options.number('seconds')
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
  const beside = async (sendMessagesPerSecond: number | null) => {
    await admin.quotas.set({ user: 'loud' }, { sendMessagesPerSecond })
    await using loud = (await startChild('flood', namesrvAddr))[0]
    const rate = async (): Promise<number> => (loud.send('rate'), (await once(loud, 'message'))[0])
    await pause(WARM_UP_MS)
    await rate()
    return { [P99]: await quietP99(quiet, seconds), [FLOOD_RATE]: await rate() }
  }
  let freeRate = 0
  const besideFreeFlood = async () => {
    const figures = await beside(null)
    freeRate = figures[FLOOD_RATE]
    return figures
  }
  await run.measure({
    systems: [{ title: 'ours', start: () => undefined }],
    measurements: [
      { name: 'alone', measure: async () => ({ [P99]: await quietP99(quiet, seconds) }) },
      { name: 'beside a flood', measure: besideFreeFlood },
      { name: 'beside a flood with a quota', measure: () => beside(Math.round(freeRate / 4)) }
    ]
  })
}

export const quotas: Scenario = {
  summary: "A quiet team's p99 beside a flood, with and without a quota; needs 8 GiB of disk",
  options: { rounds: roundsOption(5), seconds: secondsOption(5) },
  run: compare,
  report: tablesByFigure
}
