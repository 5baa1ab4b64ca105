/** One measurement: a new group reads the backlog, interleaved with the other systems. */
import type { Run } from '../../runner/run.js'
import type { Turns } from '../../runner/turns.js'
import { cpuSeconds, cpuSecondsOfAll, mainThreadSeconds } from '../process-usage.js'
import { REAL_TOPIC } from '../real/rows.js'
import type { Filled } from './systems.js'
import type { Received, Way } from './ways.js'

/** The lead-in, in which V8 compiles the client, ends after this time or this share of the backlog. */
const LEAD_IN = { seconds: 1, share: 0.25 }
/** The last messages come from fewer queues. */
const MEASURED_SHARE = 0.7

/** The sums of all turns. The times of clients and servers are CPU times. */
export interface Totals extends Received {
  readonly clientSeconds: number
  readonly serverSeconds: number
  /** Of clients in Node.js only. */
  readonly mainThreadSeconds: number | undefined
}

let groups = 0

export async function* receive({ options }: Run, system: Filled, way: Way): Turns<Totals> {
  const group = `drain_${++groups}`
  const turns = options.count('turns')
  await using consumer = await system.startConsumer()
  const takeTurn = (seconds: number, share: number) =>
    consumer.receive({ way, topic: REAL_TOPIC, group, seconds, messages: Math.ceil(share * options.count('backlog')) })
  const cpu = () => ({
    client: cpuSeconds(consumer.pid),
    server: cpuSecondsOfAll(system.serverPids),
    mainThread: mainThreadSeconds(consumer.pid)
  })

  await takeTurn(LEAD_IN.seconds, LEAD_IN.share)
  yield
  const before = cpu()
  const sum = { messages: 0, seconds: 0 }
  for (let turn = 0; turn < turns; turn++) {
    const { messages, seconds } = await takeTurn(options.number('seconds') / turns, MEASURED_SHARE / turns)
    sum.messages += messages
    sum.seconds += seconds
    yield
  }
  const after = cpu()
  return {
    ...sum,
    clientSeconds: after.client - before.client,
    serverSeconds: after.server - before.server,
    mainThreadSeconds: consumer.isNode ? after.mainThread - before.mainThread : undefined
  }
}
