/** Java programs of this repository that do one thing and print what came of it. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { PEER_JVM_FLAGS, peerClassPath, QUICK_JVM_FLAGS } from './java-peer.js'
import { TemporaryDirectory } from './owned.js'

/** Runs a program to its end and returns its standard output. JVM flags may precede the main class. */
export async function javaOutput(...command: string[]): Promise<string> {
  using home = new TemporaryDirectory()
  const flags = [...QUICK_JVM_FLAGS, ...PEER_JVM_FLAGS, `-Duser.home=${home.path}`, '-cp', await peerClassPath()]
  const { stdout } = await promisify(execFile)('java', [...flags, ...command], { maxBuffer: 16 * 1024 * 1024 })
  return stdout
}

/** Runs a program to its end and parses the last line of its output as JSON. */
export async function runJava<T>(main: string, ...programArguments: string[]): Promise<T> {
  const output = await javaOutput(main, ...programArguments)
  return JSON.parse(output.trim().split('\n').at(-1)!) as T
}
