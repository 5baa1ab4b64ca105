/** How fast each maker's consumer reads a backlog from its own broker. */
import { roundsOption, warmupOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Figures, Scenario, System } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { checkBacklog, checkRoom, gibOfMeasure } from './disk.js'
import { Load } from './load.js'
import { BACKLOG_TOPIC, type Pair, measureDrain, pidsOf } from './measures.js'
import { type Side, createTopic, startApache, startNative } from './servers.js'

const TITLES: Record<Side, string> = { ours: 'ours', apache: "Apache's pair" }

let groups = 0

async function drainOnce(pair: Pair, backlog: number): Promise<Figures> {
  await checkBacklog(pair.server, BACKLOG_TOPIC, { backlog })
  const numbers = await measureDrain(pair, `drain_${++groups}`, { backlog })
  return {
    'Messages a second': numbers['drain per s'],
    'Client CPU a message, µs': numbers['drain client cpu us'],
    'Server CPU a message, µs': numbers['drain broker cpu us']
  }
}

function systemOf(run: Run, side: Side): System<Pair> {
  const backlog = run.options.number('backlog')
  return {
    title: TITLES[side],
    async start(owned) {
      const server = await (side === 'ours' ? startNative() : startApache())
      owned.push(server)
      await createTopic(server, BACKLOG_TOPIC)
      const nameServer = `127.0.0.1:${server.nameServerPort}`
      const load = await Load.start(side, nameServer, BACKLOG_TOPIC, run.options.number('bytes'))
      owned.push(load)
      await load.fill(BACKLOG_TOPIC, backlog)
      const pair = { client: side, server, load }
      const window = async () => (await drainOnce(pair, backlog))['Messages a second']!
      await (side === 'ours' ? window() : run.warmUp(TITLES[side], window))
      return pair
    },
    pausedPids: pidsOf
  }
}

export const drain: Scenario = {
  summary: 'A new group reads a backlog from the page cache, with a listener of 32 messages',
  options: {
    rounds: roundsOption(),
    warmup: warmupOption(40),
    backlog: { help: 'messages to drain', default: 1_000_000, quick: 100_000 },
    bytes: { help: 'of a body', default: 128 },
    systems: { help: 'some of ours, apache', default: 'ours' }
  },
  async run(run) {
    checkRoom(gibOfMeasure({ seconds: 0 }))
    await run.measure({
      systems: run.options.list<Side>('systems', ['ours', 'apache']).map(side => systemOf(run, side)),
      measurements: [{ name: 'drain', measure: pair => drainOnce(pair, run.options.number('backlog')) }]
    })
  },
  report: tablesByMeasurement
}
