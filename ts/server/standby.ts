/** `standbyOf`: the name servers of the cluster that a directory is a copy of. It keeps that copy from serving clients beside the cluster. */
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory, writePrivateFile } from '../durable-files.js'
import { ConfigError } from '../errors.js'

/** The name of the file. */
export const STANDBY_OF = 'standbyOf'
/** The file that the addon writes when a standby takes over. */
export const TAKE_OVER = 'takeOver.json'

/** `undefined` unless it is the directory of a standby. */
export async function readStandbyOf(directory: string): Promise<string[] | undefined> {
  const path = join(directory, STANDBY_OF)
  return existsSync(path) ? (await readFile(path, 'utf8')).trim().split(';') : undefined
}

/** Durably records the name servers, or with `undefined` that it is no standby any longer. */
export async function writeStandbyOf(directory: string, nameServers: readonly string[] | undefined): Promise<void> {
  if ((await readStandbyOf(directory))?.join(';') === nameServers?.join(';')) return
  if (nameServers !== undefined) return writePrivateFile(join(directory, STANDBY_OF), `${nameServers.join(';')}\n`)
  await rm(join(directory, STANDBY_OF))
  await syncDirectory(directory)
}

/** What a directory says of its take-over. */
export interface TakeOver {
  readonly brokerName: string
  /** Where its log ended then. */
  readonly logEnd: number
}

/** `undefined` unless it has taken over. */
export async function readTakeOver(directory: string): Promise<TakeOver | undefined> {
  const path = join(directory, TAKE_OVER)
  return existsSync(path) ? (JSON.parse(await readFile(path, 'utf8')) as TakeOver) : undefined
}

/** Before a start that registers with `nameServers`. @throws ConfigError if the directory could become a second master */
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
  // With peers, the controller refuses to start.
  if (nameServers.length === 0 && existsSync(join(directory, 'namesrv', 'controller', 'superseded'))) {
    throw new ConfigError(
      `another site has taken this cluster over, so ${directory} must not serve clients. Its data is unchanged; run "site rejoin" on it`
    )
  }
  await writeStandbyOf(directory, isStandby ? nameServers : undefined)
}
