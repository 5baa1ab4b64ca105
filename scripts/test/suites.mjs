/** Which test files a name on the command line stands for. A file is named as in `integration/kill-9`. */
import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { hasSpareCpu } from './load.mjs'

export const DEFAULT_SUITES = ['rust', 'unit', 'integration', 'simulation']

/** Apache's broker in both directions, and each SDK. */
const INTEROP_CORE = ['native-on-apache', 'java-on-native', 'sdks'].map(name => `interop/${name}`)

/** They start first, so that none of them is left running alone at the end. */
const SLOW = [
  'simulation/single',
  'simulation/replicated',
  'simulation/groups',
  'interop/store-directory',
  ...['cli', 'retention', 'admin-commands', 'package', 'retention-replicas', 'restarts', 'store-cli', 'schedules'].map(
    name => `integration/${name}`
  )
]

/**
 * They run several clusters at once. Even an idle cluster needs a tenth of a core with assertions, and one that gets less holds
 * elections, which need more. So only one of these files runs at a time, and it takes the place of two others.
 */
const CLUSTERS = new Set(
  [
    'retention-replicas',
    'cluster-identity',
    'deduplication',
    'elections',
    'lite-archive',
    'peers',
    'second-site',
    'further-set'
  ].map(name => `integration/${name}`)
)

const allFiles = readdirSync('__test__', { recursive: true })
  .flatMap(path => /^(.*)\.test\.ts$/.exec(path.replaceAll('\\', '/'))?.[1] ?? [])
  .toSorted()

/** @throws if the name matches nothing */
function filesOf(given) {
  if (given === 'interop-core') return INTEROP_CORE
  const name = given.replaceAll('\\', '/').replaceAll(/^.*__test__\/|\.test\.[jt]s$|\/$/g, '')
  const files = allFiles.filter(file => `${file}/`.startsWith(`${name}/`))
  if (files.length > 0) return files
  throw new Error(
    `no tests match "${given}": name rust, interop-core, or a folder or file of __test__, such as integration/kill-9`
  )
}

/** The files of these names, in the order in which to start them. */
export function selectFiles(names) {
  const files = new Set(names.flatMap(filesOf))
  return [...new Set([...SLOW.filter(file => files.has(file)), ...files])]
}

/** Calls `run` for each file, in their order as far as that keeps `jobs` places busy. Beyond one place a core, a file waits for spare CPU time. */
export async function runFiles(files, jobs, run) {
  const [waiting, running] = [[...files], new Map()]
  const places = file => Math.min(CLUSTERS.has(file) ? 2 : 1, jobs)
  while (waiting.length > 0 || running.size > 0) {
    const started = [...running.keys()]
    const free = jobs - started.reduce((sum, file) => sum + places(file), 0)
    const hasClusters = started.some(file => CLUSTERS.has(file))
    const next = waiting.find(file => !(hasClusters && CLUSTERS.has(file)))
    if (next === undefined || places(next) > free) await Promise.race(running.values())
    else if (jobs - free < availableParallelism() || (await hasSpareCpu())) {
      waiting.splice(waiting.indexOf(next), 1)
      running.set(
        next,
        run(next).finally(() => running.delete(next))
      )
    }
  }
}
