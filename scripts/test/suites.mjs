/**
 * Which tests a name on the command line stands for. A file is named as in `integration/store/kill-9`.
 *
 * `quick` is `npm test`, and `slow` is `npm run test:slow`. Only the slow tests are listed, so every test is in exactly one of the two.
 */
import { readdirSync } from 'node:fs'

const integration = (folder, names) => names.map(name => `integration/${folder}/${name}`)

const SLOW_FILES = [
  // The seeds beyond those of simulation/first-seeds.
  'simulation/replicated',
  'simulation/single',
  'simulation/groups',
  // They start several node processes or several clusters.
  ...integration('cluster', ['added-groups', 'cluster-identity', 'cluster-state', 'elections', 'further-set', 'peers']),
  ...integration('cluster', ['retention-replicas', 'second-site', 'wrong-clock']),
  ...integration('backup', ['restored-groups']),
  ...integration('producer', ['retry-once']),
  ...integration('security', ['secured-take-over']),
  ...integration('store', ['temporary-directory']),
  // They go through many kills, restarts or floods.
  ...integration('backup', ['backup-table']),
  ...integration('consumer', ['changing-group']),
  ...integration('grpc', ['grpc-limits']),
  ...integration('network', ['link-sends-matrix']),
  ...integration('producer', ['restarts']),
  ...integration('store', ['kill-9', 'kill-9-waiting']),
  // They wait for slow links, and for locks and invisible times to run out.
  ...integration('network', ['receiving-long']),
  // They start a process for each program of the manual, or use features that have tests of their own.
  ...integration('manual', ['documented-programs', 'examples', 'job-queue-example']),
  ...integration('package', ['package']),
  ...integration('security', ['secured-commands'])
]

/** The fault matrices and further seeds among the Rust tests: for each test program, how their names begin. */
const SLOW_RUST = {
  'crates/broker/tests/broker': ['replication::life_cycle::', 'replication::random_faults::'],
  'crates/controller/src': ['explorer::', 'raft::explorer::'],
  'crates/simulation/tests/seeds': ['slow::'],
  'crates/store/tests/store': ['call_failures::', 'damage::', 'index_power_cut::', 'power_cut::']
}

/** Apache's broker in both directions, and each SDK. */
const INTEROP_CORE = ['native-on-apache', 'java-on-native', 'sdks'].map(name => `interop/${name}`)

/** They start first, so that none of them is left running alone at the end. */
const LONGEST_FILES = [
  ...SLOW_FILES,
  ...INTEROP_CORE,
  'interop/store-directory',
  'simulation/first-seeds',
  ...integration('cli', ['cli']),
  ...integration('jobs', ['schedules']),
  ...integration('store', ['retention', 'damage']),
  ...integration('cluster', ['drain']),
  ...integration('network', ['link-sends']),
  ...integration('backup', ['backup', 'backup-snapshots'])
]

const allFiles = readdirSync('__test__', { recursive: true })
  .flatMap(path => /^(.*)\.test\.ts$/.exec(path.replaceAll('\\', '/'))?.[1] ?? [])
  .toSorted()

/** @throws if the name matches nothing */
function filesIn(given) {
  const name = given.replaceAll('\\', '/').replaceAll(/^.*__test__\/|\.test\.[jt]s$|\/$/g, '')
  const files = allFiles.filter(file => `${file}/`.startsWith(`${name}/`))
  if (files.length > 0) return files
  throw new Error(
    `no tests match "${given}": name quick, slow, rust, interop-core, or a folder or file of __test__, such as integration/store/kill-9`
  )
}

const isSlowRust = (program, test) => SLOW_RUST[program]?.some(start => test.startsWith(start)) ?? false

/** The files and Rust tests of one name. */
function suiteOf(name) {
  switch (name) {
    case 'quick': {
      const files = ['integration', 'simulation', 'unit'].flatMap(filesIn).filter(file => !SLOW_FILES.includes(file))
      return { files, hasRustTest: (program, test) => !isSlowRust(program, test), duration: '5 to 8 minutes' }
    }
    case 'slow':
      return { files: SLOW_FILES.flatMap(filesIn), hasRustTest: isSlowRust, duration: '10 to 25 minutes' }
    case 'rust':
      return { files: [], hasRustTest: () => true }
    case 'interop-core':
      return { files: INTEROP_CORE }
    default:
      return { files: filesIn(name) }
  }
}

/** The tests of these names. The files are in the order in which to start them. */
export function select(names) {
  const suites = names.map(suiteOf)
  const files = new Set(suites.flatMap(suite => suite.files))
  const withRust = suites.filter(suite => suite.hasRustTest !== undefined)
  return {
    files: [...new Set([...LONGEST_FILES.filter(file => files.has(file)), ...files])],
    hasRust: withRust.length > 0,
    hasRustTest: (program, test) => withRust.some(suite => suite.hasRustTest(program, test)),
    duration: suites.length === 1 ? suites[0].duration : undefined
  }
}
