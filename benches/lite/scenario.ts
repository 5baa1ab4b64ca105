/** Lite topics on our broker and Apache's, and NATS JetStream with one subject for each name. Bodies have 128 bytes. */
import { COMMIT_OPTION, OURS, type Version, besideCommit, hasCommit } from '../e2e/compare/versions.js'
import { reasonOf } from '../install-programs.js'
import { roundsOption, secondsOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Measurement, Scenario } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { type Turns, turnsOption } from '../runner/turns.js'
import { installNats } from '../workloads/systems.js'
import type { Contender } from './contender.js'
import { type Figures, capacity, latency, spread } from './measures.js'
import { startJetStream } from './nats.js'
import { startRocketMQ } from './rocketmq.js'

const NAMES = ['ours', 'apache', 'nats'] as const
type Name = (typeof NAMES)[number]

/** Each measurement starts a new server. */
interface Kind {
  readonly title: string
  start(): Promise<Contender>
}

async function chosenSystems(run: Run): Promise<Name[]> {
  const names = run.options.list('systems', NAMES)
  if (!names.includes('nats')) return names
  const nats = await installNats()
  run.note(typeof nats === 'string' ? nats : nats.version)
  return names.filter(name => name !== 'nats' || typeof nats !== 'string')
}

async function measureKinds(run: Run, kinds: readonly Kind[]): Promise<void> {
  const { options } = run
  const duration = { ms: options.number('seconds') * 1_000, turns: options.count('turns') }
  const rate = options.count('rate')
  const systems = kinds.map(kind => ({ title: kind.title, start: () => kind }))
  /** On a new server, with as many names as `option` says and the system can have. */
  const measurement = (
    name: string,
    option: string,
    work: (server: Contender, names: number) => Turns<Figures>
  ): Measurement<Kind> => ({
    name,
    async *measure({ title, start }) {
      const names = Math.min(options.count(option), title === 'apache' ? options.count('apache-names') : Infinity)
      try {
        await using server = await start()
        return yield* work(server, names)
      } catch (error) {
        run.note(`FAILED: ${title}, ${name}. ${reasonOf(error)}`)
        process.exitCode = 1
        return undefined
      }
    }
  })
  await run.measure({
    systems,
    measurements: [measurement('capacity', 'names', (server, names) => capacity(server, names, duration.turns))],
    rounds: 1
  })
  await run.measure({
    systems,
    measurements: [
      measurement('sends', 'spread', (server, names) => spread(server, names, duration)),
      measurement('latency', 'readers', (server, names) => latency(server, names, rate, duration))
    ]
  })
}

function kindOfVersion(version: Version): Kind {
  return { title: version.title, start: () => startRocketMQ('ours', version) }
}

function kindOfName(name: Name): Kind {
  return { title: name, start: () => (name === 'nats' ? startJetStream() : startRocketMQ(name, OURS)) }
}

async function compare(run: Run): Promise<void> {
  if (hasCommit(run)) return besideCommit(run, versions => measureKinds(run, versions.map(kindOfVersion)))
  await measureKinds(run, (await chosenSystems(run)).map(kindOfName))
}

export const lite: Scenario = {
  summary: 'Lite topics beside Apache and NATS JetStream: memory, restart, sends, latency',
  options: {
    rounds: roundsOption(2),
    seconds: secondsOption(5),
    turns: turnsOption(25),
    names: { help: 'for memory and restart', default: 1_000_000, quick: 2_000 },
    spread: { help: 'names that sends are spread over', default: 100_000, quick: 1_000 },
    readers: { help: 'each of one name', default: 5_000, quick: 100 },
    rate: { help: 'messages a second, to all readers together', default: 2_000 },
    'apache-names': { help: "most names for Apache's broker, which needs a descriptor for each", default: 10_000 },
    systems: { help: 'the systems', default: NAMES.join() },
    commit: COMMIT_OPTION
  },
  run: compare,
  report: tablesByMeasurement
}
