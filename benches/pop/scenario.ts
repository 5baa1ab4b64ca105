/** Jobs received and acknowledged a second, by three job queues, with handlers that do nothing. */
import { spawnSync } from 'node:child_process'
import { COMMIT_OPTION, OURS, type Version, besideCommit, hasCommit } from '../e2e/compare/versions.js'
import { roundsOption, warmupOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Figures, Scenario, System } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { type Turns, allTurns, turnsOption } from '../runner/turns.js'
import { bullmq } from './bullmq.js'
import type { Contender, Workload } from './contender.js'
import { javaPair, ourPair } from './rocketmq.js'

const RATE = 'Jobs a second'

/** Drains a backlog in each turn. */
type Drains = () => Turns<Figures>

/** @param share of `--jobs` that the system gets */
function systemOf(
  run: Run,
  title: string,
  start: (workload: Workload) => Promise<Contender>,
  share = 1
): System<Drains> {
  const { options } = run
  const turns = options.count('turns')
  const jobs = Math.ceil((share * options.count('jobs')) / turns)
  return {
    title,
    async start(owned) {
      const contender = await start({ jobs, workers: options.count('workers'), bodyBytes: options.count('bytes') })
      owned.push(contender)
      async function* drains(): Turns<Figures> {
        let seconds = 0
        for (let turn = 0; turn < turns; turn++) {
          seconds += await contender.drain()
          yield
        }
        return { [RATE]: (turns * jobs) / seconds }
      }
      const rate = async () => (await allTurns(drains()))[RATE]!
      await (start === javaPair ? run.warmUp(title, rate) : rate())
      return drains
    }
  }
}

async function compareQueues(run: Run): Promise<void> {
  const ours = (version: Version) => systemOf(run, version.title, workload => ourPair(version, workload))
  const measure = (systems: readonly System<Drains>[]) =>
    run.measure({ systems, measurements: [{ name: 'backlog', measure: drains => drains() }] })
  if (hasCommit(run)) return besideCommit(run, versions => measure(versions.map(ours)))
  const systems = [ours(OURS), systemOf(run, "Apache's pair", javaPair)]
  const hasRedis = spawnSync('redis-server', ['--version']).status === 0
  // BullMQ needs a new backlog for each turn, and full ones would take most of the run's time.
  if (hasRedis) systems.push(systemOf(run, 'BullMQ', bullmq, 1 / 4))
  else run.note('LEFT OUT: BullMQ. redis-server is not on the PATH')
  await measure(systems)
}

export const pop: Scenario = {
  summary: "POP beside Apache's pair and BullMQ, which needs redis-server",
  options: {
    rounds: roundsOption(),
    turns: turnsOption(10),
    warmup: warmupOption(90),
    jobs: { help: 'of all turns of a round; BullMQ gets a quarter', default: 100_000, quick: 2_000 },
    workers: { help: 'concurrent handlers', default: 20 },
    bytes: { help: 'of a body', default: 128 },
    commit: COMMIT_OPTION
  },
  run: compareQueues,
  report: tablesByMeasurement
}
