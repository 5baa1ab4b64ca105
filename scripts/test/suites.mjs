/**
 * Which tests a name on the command line stands for. A file is named as in `integration/store/kill-9`.
 *
 * `quick` is `npm test`, and `slow` is `npm run test:slow`. Both are listed, and `rest` is every other unit,
 * integration, simulation and Rust test. So each of those is in exactly one of the three.
 */
import { readFileSync, readdirSync } from 'node:fs'

export const SUITE_NAMES = 'quick, rest, slow, rust, interop-core'

const QUICK_LIST = 'scripts/test/quick.txt'
const QUICK_FILES = readFileSync(QUICK_LIST, 'utf8')
  .split('\n')
  .map(line => line.replace(/#.*/, '').trim())
  .filter(line => line !== '')

const integration = (folder, names) => names.map(name => `integration/${folder}/${name}`)

const SLOW_FILES = [
  // The seeds beyond those of simulation/first-seeds.
  'simulation/replicated',
  'simulation/single',
  'simulation/groups',
  'simulation/masters',
  // They start several node processes or several clusters.
  ...integration('cluster', ['added-groups', 'additional-set', 'cluster-identity', 'cluster-state', 'elections']),
  ...integration('cluster', ['peers', 'retention-replicas', 'second-site', 'wrong-clock']),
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
  ...integration('store', ['full-disks', 'kill-9', 'kill-9-waiting']),
  // They wait for slow links, and for locks and invisible times to run out.
  ...integration('network', ['receiving-long']),
  // They start a process for each program of the manual, or use features that have tests of their own.
  ...integration('manual', ['documented-programs', 'examples', 'job-queue-example', 'sqlite-sink']),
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
    `no tests match "${given}": name ${SUITE_NAMES}, or a folder or file of __test__, such as integration/store/kill-9`
  )
}

const isSlowRust = (program, test) => SLOW_RUST[program]?.some(start => test.startsWith(start)) ?? false

/** @throws if a line names no file. A folder is refused too, because the suite would grow with it. */
function quickFiles() {
  const unknown = QUICK_FILES.find(file => !allFiles.includes(file))
  if (unknown === undefined) return QUICK_FILES
  throw new Error(`${QUICK_LIST} lists ${unknown}, but no test file has that name: write it as in unit/errors`)
}

function restFiles() {
  const listed = new Set([...QUICK_FILES, ...SLOW_FILES])
  return ['integration', 'simulation', 'unit'].flatMap(filesIn).filter(file => !listed.has(file))
}

function leftOutOfQuick() {
  return [
    'This was the quick suite. It has left out what these commands run:',
    `  npm run test:all      ${restFiles().length} more files, the Rust tests and the simulations`,
    `  npm run test:slow     ${SLOW_FILES.length} files and the Rust tests with many faults or nodes`,
    "  npm run test:interop  the tests with Apache's servers, clients and tools",
    "  npm test -- postgres  the manual's recipes for transactions, on PostgreSQL",
    '  npm run test:long     upgrades, backups on S3, HTTP frameworks and the release packages'
  ].join('\n')
}

/** The files and Rust tests of one name. */
function suiteOf(name) {
  switch (name) {
    case 'quick':
      return { files: quickFiles(), minutes: [2, 4], leftOut: leftOutOfQuick() }
    case 'rest':
      return { files: restFiles(), hasRustTest: (program, test) => !isSlowRust(program, test), minutes: [6, 14] }
    case 'slow':
      return { files: SLOW_FILES.flatMap(filesIn), hasRustTest: isSlowRust, minutes: [10, 25] }
    case 'rust':
      return { files: [], hasRustTest: () => true }
    case 'interop-core':
      return { files: INTEROP_CORE }
    default:
      return { files: filesIn(name) }
  }
}

/** How long these suites take on two cores, if that is known of each. */
function durationOf(suites) {
  if (suites.some(({ minutes }) => minutes === undefined)) return undefined
  const [least, most] = [0, 1].map(end => suites.reduce((sum, { minutes }) => sum + minutes[end], 0))
  return `${least} to ${most} minutes`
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
    duration: durationOf(suites),
    leftOut: suites.length === 1 ? suites[0].leftOut : undefined
  }
}
