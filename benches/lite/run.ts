/**
 * Lite topics on our broker and Apache's, and NATS JetStream with one subject for each name. Bodies have 128 bytes. Linux only.
 *
 * `node build/benches/lite/run.js [--names 1000000] [--spread 100000] [--readers 5000] [--rate 2000] [--seconds 5] [--rounds 2]
 * [--apache-names 10000] [--systems ours,apache,nats]`
 */
import '../optimized-addon.js'
import { parseArgs } from 'node:util'
import { reasonOf } from '../install-programs.js'
import { figure, markdownTable } from '../markdown-table.js'
import { installNats } from '../workloads/systems.js'
import type { Contender } from './contender.js'
import { type Figures, capacity, latency, spread } from './measures.js'
import { startJetStream } from './nats.js'
import { startRocketMQ } from './rocketmq.js'

const option = (value: string) => ({ type: 'string', default: value }) as const
const { values } = parseArgs({
  options: {
    names: option('1000000'),
    spread: option('100000'),
    readers: option('5000'),
    /** Messages a second, to all readers together. */
    rate: option('2000'),
    seconds: option('5'),
    rounds: option('2'),
    /** Apache's broker needs a descriptor and a mapping for each name, so `ulimit -n` and `vm.max_map_count` limit this. */
    'apache-names': option('10000'),
    systems: option('ours,apache,nats')
  }
})

const SYSTEMS: Readonly<Record<string, () => Promise<Contender>>> = {
  ours: () => startRocketMQ('ours'),
  apache: () => startRocketMQ('apache'),
  nats: startJetStream
}

function whole(name: Exclude<keyof typeof values, 'systems'>): number {
  if (!/^[1-9]\d*$/.test(values[name])) throw new Error(`--${name} must be a whole number above 0`)
  return Number(values[name])
}

async function chosenSystems(): Promise<string[]> {
  const systems = values.systems.split(',')
  if (!systems.every(system => system in SYSTEMS)) throw new Error(`--systems takes ${Object.keys(SYSTEMS).join(', ')}`)
  if (!systems.includes('nats')) return systems
  const nats = await installNats()
  console.log(typeof nats === 'string' ? nats : nats.version)
  return systems.filter(system => system !== 'nats' || typeof nats !== 'string')
}

async function main(): Promise<void> {
  const systems = await chosenSystems()
  const ms = whole('seconds') * 1_000
  const results = new Map<string, number[][]>()
  const interleaved = async (measure: (server: Contender, most: number) => Promise<Figures>): Promise<void> => {
    for (const [column, system] of systems.entries()) {
      try {
        await using server = await SYSTEMS[system]!()
        const figures = await measure(server, system === 'apache' ? whole('apache-names') : Infinity)
        console.error(system, figures)
        for (const [label, value] of Object.entries(figures)) {
          if (!results.has(label))
            results.set(
              label,
              systems.map(() => [])
            )
          results.get(label)![column]!.push(value)
        }
      } catch (error) {
        console.error(`${system} failed: ${reasonOf(error)}`)
        process.exitCode = 1
      }
    }
  }
  await interleaved((server, most) => capacity(server, Math.min(whole('names'), most)))
  for (let round = 0; round < whole('rounds'); round++) {
    await interleaved((server, most) => spread(server, Math.min(whole('spread'), most), ms))
    await interleaved((server, most) => latency(server, Math.min(whole('readers'), most), whole('rate'), ms))
  }
  console.log(
    markdownTable(
      ['', ...systems],
      [...results].map(([label, columns]) => [label, ...columns.map(figure)])
    )
  )
}

main().catch((error: unknown) => {
  console.error(error)
  process.exitCode = 1
})
