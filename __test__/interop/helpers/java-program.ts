/** Java programs of this repository that do one thing and print what came of it. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { TemporaryDirectory } from '../../support/owned.js'
import { PEER_JVM_FLAGS, peerClassPath, QUICK_JVM_FLAGS } from './java-peer.js'
import type { OtherNetwork } from './other-network.js'

/** Runs a program to its end and returns its standard output. JVM flags may precede the main class. */
export function javaOutput(...command: string[]): Promise<string> {
  return outputIn(undefined, command)
}

async function outputIn(network: OtherNetwork | undefined, command: readonly string[]): Promise<string> {
  using home = new TemporaryDirectory()
  const flags = [...QUICK_JVM_FLAGS, ...PEER_JVM_FLAGS, `-Duser.home=${home.path}`, '-cp', await peerClassPath()]
  const java = [...flags, ...command]
  const [program, programArguments] = network?.command('java', java) ?? ['java', java]
  const { stdout } = await promisify(execFile)(program, programArguments, { maxBuffer: 16 * 1024 * 1024 })
  return stdout
}

/** Runs a program to its end and parses the last line of its output as JSON. */
export async function runJava<T>(main: string, ...programArguments: string[]): Promise<T> {
  return lastLine(await javaOutput(main, ...programArguments))
}

/** As {@link runJava}, in another network. */
export async function runJavaIn<T>(network: OtherNetwork, ...command: string[]): Promise<T> {
  return lastLine(await outputIn(network, command))
}

function lastLine<T>(output: string): T {
  return JSON.parse(output.trim().split('\n').at(-1)!) as T
}
