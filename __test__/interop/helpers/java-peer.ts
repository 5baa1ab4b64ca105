/** Apache RocketMQ's jars and the Java programs of this repository, ready to run. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { basename, delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../../support/repository.js'

const run = promisify(execFile)

/** The version of Apache RocketMQ that is the peer; pom.xml names it too. */
export const PEER_VERSION = '5.5.1'

const cache = join(repositoryRoot(), '.cache', `rocketmq-${PEER_VERSION}`)
const interop = join(repositoryRoot(), '__test__', 'interop')

/** The oldest JDK that runs our Java programs. */
const JAVA_RELEASE = '25'

/** Netty, RocksDB and the codecs use `Unsafe` and native libraries. The JVM would warn of each on standard error. */
const LIBRARY_JVM_FLAGS = ['--sun-misc-unsafe-memory-access=allow', '--enable-native-access=ALL-UNNAMED']

/** Apache's broker and store reach into the JDK: these are the flags of its own start scripts, and one for `PeerServer`. */
export const PEER_JVM_FLAGS: readonly string[] = [
  ...LIBRARY_JVM_FLAGS,
  '--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED',
  '--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED',
  '--add-opens=java.base/java.nio=ALL-UNNAMED',
  '--add-exports=java.base/sun.nio.ch=ALL-UNNAMED',
  '--add-opens=java.base/sun.nio.ch=ALL-UNNAMED',
  '--add-opens=java.base/java.net=ALL-UNNAMED'
]

/** The peer's classes, parsed and verified, which saves 40 % of the CPU time of a start. A JVM with other jars ignores it. */
export const CLASS_ARCHIVE = join(cache, 'classes.jsa')

/** A JVM that runs for seconds spends more on its optimizing compiler than it gains. */
const NO_OPTIMIZER = '-XX:TieredStopAtLevel=1'

/** Flags for a short-lived JVM of a test, where start-up time counts and throughput does not. */
export const QUICK_JVM_FLAGS: readonly string[] = [
  ...LIBRARY_JVM_FLAGS,
  '-Xmx256m',
  '-XX:+UseSerialGC',
  NO_OPTIMIZER,
  ...(existsSync(CLASS_ARCHIVE) ? [`-XX:SharedArchiveFile=${CLASS_ARCHIVE}`] : []),
  // Tests parse standard output, where the JVM would warn of an archive that it ignores.
  '-Xlog:disable',
  '-Xlog:all=warning:stderr',
  `-Drmq.logback.configurationFile=${join(interop, 'peer', 'logback.xml')}`
]

/** Gives what was made its name, unless another process that made the same was faster. */
function publish(partial: string, directory: string): void {
  try {
    renameSync(partial, directory)
  } catch (error) {
    rmSync(partial, { recursive: true, force: true })
    if (!existsSync(directory)) throw error
  }
}

async function fetchJars(pom: string, lib: string): Promise<void> {
  const partial = `${lib}.partial-${process.pid}`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  const progress = setInterval(() => console.error(`  ${readdirSync(partial).length} jars ...`), 5_000)
  console.error(`Fetching the jars of ${pom} with Maven, once, into ${lib}`)
  const env = { ...process.env, MAVEN_OPTS: `${NO_OPTIMIZER} ${process.env['MAVEN_OPTS'] ?? ''}` }
  try {
    await run('mvn', ['-q', '-B', '-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${partial}`], { env })
  } finally {
    clearInterval(progress)
  }
  publish(partial, lib)
}

/** The directory of the peer's jars: ROCKETMQ_PEER_LIB where set, else fetched with Maven on first use. */
export async function peerLib(): Promise<string> {
  const given = process.env['ROCKETMQ_PEER_LIB']
  if (given) return given
  return jarsOf(join(interop, 'peer', 'pom.xml'), 'lib')
}

function digestOf(files: readonly string[]): string {
  const hash = createHash('sha256')
  for (const file of files) hash.update(readFileSync(file))
  return hash.digest('hex').slice(0, 16)
}

/** Fetches the jars of a pom.xml, once for each content. Returns their directory. */
async function jarsOf(pom: string, name: string): Promise<string> {
  const lib = join(cache, `${name}-${digestOf([pom])}`)
  if (!existsSync(lib)) await fetchJars(pom, lib)
  return lib
}

/** Compiles the Java files of a directory, once for each content. Returns the directory of the classes. */
async function compile(sources: string, lib: string): Promise<string> {
  const files = readdirSync(sources)
    .filter(name => name.endsWith('.java'))
    .sort()
    .map(name => join(sources, name))
  const classes = join(cache, `classes-${digestOf(files)}`)
  if (existsSync(classes)) return classes
  const partial = `${classes}.partial-${process.pid}`
  mkdirSync(partial, { recursive: true })
  const flags = [`-J${NO_OPTIMIZER}`, '--release', JAVA_RELEASE, '-nowarn']
  await run('javac', [...flags, '-cp', join(lib, '*'), '-d', partial, ...files])
  publish(partial, classes)
  return classes
}

/** The class path of the peer with the programs in `sources`, by default those of __test__/interop/java. */
export async function peerClassPath(sources = join(interop, 'java')): Promise<string> {
  const lib = await peerLib()
  // The class archive applies only if the path begins with its jars.
  return [join(lib, '*'), await compile(sources, lib)].join(delimiter)
}

/** The class path of the Java programs in `sources`, with the jars that the pom.xml in `directory` names. */
export async function ownClassPath(directory: string, sources = directory): Promise<string> {
  const lib = await jarsOf(join(directory, 'pom.xml'), `lib-${basename(directory)}`)
  return [await compile(sources, lib), join(lib, '*')].join(delimiter)
}

/** The class path for the servers of Apache RocketMQ 4.9. */
export function version4ClassPath(): Promise<string> {
  return serversClassPath('peer-4')
}

/** The class path for the servers of Apache RocketMQ 4.8.0. Only the tests that need it fetch it. */
export function version48ClassPath(): Promise<string> {
  return serversClassPath('peer-4.8')
}

/** The class path for Apache's broker 5.3.1. Only the test that needs it fetches it. */
export function version53ClassPath(): Promise<string> {
  return serversClassPath('peer-5.3')
}

/** The class path for the name server and the `LoopbackProxy` of 5.2.0. Only the test that needs it fetches it. */
export async function version52ClassPath(): Promise<string> {
  return [await programs(), await ownClassPath(join(interop, 'peer-5.2'))].join(delimiter)
}

/** The class path for `LoopbackProxy`. */
export async function proxyClassPath(): Promise<string> {
  return [await programs(), await ownClassPath(join(interop, 'peer-proxy'))].join(delimiter)
}

async function serversClassPath(peer: string): Promise<string> {
  const lib = await jarsOf(join(interop, peer, 'pom.xml'), `lib-${peer}`)
  return [await programs(), join(lib, '*')].join(delimiter)
}

async function programs(): Promise<string> {
  return compile(join(interop, 'java'), await peerLib())
}
