/**
 * The file `standbyOf` marks a standby's directory, and lists the name servers of the cluster that it copies. It keeps the
 * copy from being started as a second, independent cluster.
 */
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { STANDBY_OF, TAKE_OVER } from '../data-directory/files.js'
import { syncDirectory, writePrivateFile } from '../durable-files.js'
import { ConfigError } from '../errors.js'

/** The recorded name servers, or `undefined` if the directory is not a standby's. */
export async function readStandbyOf(directory: string): Promise<string[] | undefined> {
  const path = join(directory, STANDBY_OF)
  return existsSync(path) ? (await readFile(path, 'utf8')).trim().split(';') : undefined
}

/** Durably records the name servers. `undefined` records that the directory is no longer a standby's. */
export async function writeStandbyOf(directory: string, nameServers: readonly string[] | undefined): Promise<void> {
  if ((await readStandbyOf(directory))?.join(';') === nameServers?.join(';')) return
  if (nameServers !== undefined) return writePrivateFile(join(directory, STANDBY_OF), `${nameServers.join(';')}\n`)
  await rm(join(directory, STANDBY_OF))
  await syncDirectory(directory)
}

/** The record of a standby's take-over. */
export interface TakeOver {
  readonly brokerName: string
  /** The end of its commit log at the take-over. */
  readonly logEnd: number
}

/** Returns `undefined` if the directory has not taken over. */
export async function readTakeOver(directory: string): Promise<TakeOver | undefined> {
  const path = join(directory, TAKE_OVER)
  return existsSync(path) ? (JSON.parse(await readFile(path, 'utf8')) as TakeOver) : undefined
}

/** Runs before a broker starts and registers with `nameServers`. @throws ConfigError if the directory could become a second master */
export async function checkStandby(
  directory: string,
  isStandby: boolean,
  nameServers: readonly string[]
): Promise<void> {
  const standbyOf = await readStandbyOf(directory)
  if (isStandby && existsSync(join(directory, TAKE_OVER))) {
    throw new ConfigError(
      `${directory} has taken over from its cluster: start it without join and standby (--join, --standby), or run "site rejoin" on it first`
    )
  }
  if (!isStandby && standbyOf?.every(address => !nameServers.includes(address))) {
    throw new ConfigError(
      `${directory} is a standby of the cluster at ${standbyOf.join(';')}: start it with --join and --standby, or if that cluster is lost, run "site take-over" on it`
    )
  }
  // A node with peers needs no check here, because its controller refuses to start.
  if (nameServers.length === 0 && existsSync(join(directory, 'namesrv', 'controller', 'superseded'))) {
    throw new ConfigError(
      `another site has taken this cluster over, so ${directory} must not serve clients. Its data is unchanged; run "site rejoin" on it`
    )
  }
  await writeStandbyOf(directory, isStandby ? nameServers : undefined)
}
