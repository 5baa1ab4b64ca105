/** Lite topics on our broker and Apache's, and NATS JetStream with one subject for each name. Bodies have 128 bytes. */
import { reasonOf } from '../install-programs.js'
import { roundsOption, secondsOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Measurement, Scenario } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { installNats } from '../workloads/systems.js'
import type { Contender } from './contender.js'
import { type Figures, capacity, latency, spread } from './measures.js'
import { startJetStream } from './nats.js'
import { startRocketMQ } from './rocketmq.js'

const NAMES = ['ours', 'apache', 'nats'] as const
type Name = (typeof NAMES)[number]

async function chosenSystems(run: Run): Promise<Name[]> {
  const names = run.options.list('systems', NAMES)
  if (!names.includes('nats')) return names
  const nats = await installNats()
  run.note(typeof nats === 'string' ? nats : nats.version)
  return names.filter(name => name !== 'nats' || typeof nats !== 'string')
}

async function compare(run: Run): Promise<void> {
  const { options } = run
  const ms = options.count('seconds') * 1_000
  const rate = options.count('rate')
  const systems = (await chosenSystems(run)).map(name => ({ title: name, start: () => name }))
  /** On a new server, with as many names as `option` says and the system can have. */
  const measurement = (
    name: string,
    option: string,
    work: (server: Contender, names: number) => Promise<Figures>
  ): Measurement<Name> => ({
    name,
    async measure(system) {
      const names = Math.min(options.count(option), system === 'apache' ? options.count('apache-names') : Infinity)
      try {
        await using server = await (system === 'nats' ? startJetStream() : startRocketMQ(system))
        return await work(server, names)
      } catch (error) {
        run.note(`FAILED: ${system}, ${name}. ${reasonOf(error)}`)
        process.exitCode = 1
        return undefined
      }
    }
  })
  await run.measure({ systems, measurements: [measurement('capacity', 'names', capacity)], rounds: 1 })
  await run.measure({
    systems,
    measurements: [
      measurement('sends', 'spread', (server, names) => spread(server, names, ms)),
      measurement('latency', 'readers', (server, names) => latency(server, names, rate, ms))
    ]
  })
}

export const lite: Scenario = {
  summary: 'Lite topics beside Apache and NATS JetStream: memory, restart, sends, latency',
  options: {
    rounds: roundsOption(2),
    seconds: secondsOption(5),
    names: { help: 'for memory and restart', default: 1_000_000, quick: 2_000 },
    spread: { help: 'names that sends are spread over', default: 100_000, quick: 1_000 },
    readers: { help: 'each of one name', default: 5_000, quick: 100 },
    rate: { help: 'messages a second, to all readers together', default: 2_000 },
    'apache-names': { help: "most names for Apache's broker, which needs a descriptor for each", default: 10_000 },
    systems: { help: 'the systems', default: NAMES.join() }
  },
  run: compare,
  report: tablesByMeasurement
}
