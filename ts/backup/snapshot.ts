/**
 * What a snapshot says. Each file of a backup is written once, and its name ends with the SHA-256 of its stored bytes.
 * A snapshot lists the files of one backup, and is written after them.
 */
import type { Protection, SecuritySettings } from '../data-directory/security.js'
import type { StoredFile } from './storage.js'

export const SNAPSHOTS = 'snapshots'
export const BROKERS = 'brokers'
/** Ends the stem of an object that was already damaged in the broker's archive. */
export const DAMAGED = '-damaged'

/** Folders, the stem that the writer chose, the size unless it is a snapshot or of format 1, and the hash. */
const NAME = /^(?:[\w%-]+\/)*(?<stem>[A-Za-z\d-]+)(?:_(?<bytes>\d+))?\.(?<sha256>[\da-f]{64})$/

/** A file with its stored size, which includes what encryption adds. */
export type BackupFile = StoredFile

/** The records of the log from `start` up to `end`. Of a blank at the end, it has only the head. */
export interface LogFile extends BackupFile {
  readonly start: number
  readonly end: number
}

/** A part of an object of the archive. The first part begins with a line that describes the object. */
export interface ArchiveFile extends BackupFile {
  /** Counted from 0. Absent in format 1, where every object is one file. */
  readonly part?: number
}

/** The backup of one replica group. The optional fields are absent in format 1. */
export interface BrokerBackup {
  readonly brokerName: string
  /** When it was copied. A snapshot takes the brokers that it did not copy from the one before it. */
  readonly time: string
  /** The id of its store. */
  readonly store?: string | undefined
  /** The stems of the last snapshots of other stores whose log this one continues. */
  readonly continues?: readonly string[] | undefined
  /** The stems of the last snapshots of other series that the operator has given up for this one. */
  readonly replaces?: readonly string[] | undefined
  /** The time of its state by the broker's clock, which a store that is restored from it remembers. */
  readonly stateMs?: number | undefined
  /** How many messages its topics had. */
  readonly messages?: number | undefined
  /** The replica groups of its nodes, the first one first. */
  readonly groups: readonly string[]
  readonly settings: Readonly<Record<string, string>>
  /** Absent in the snapshots of earlier releases. */
  readonly security?: SecuritySettings | undefined
  /**
   * The files that `--secure` has generated, by their names. They are no files of the backup, because the `--keep` of
   * an earlier release would remove those as unlisted.
   */
  readonly keys?: Readonly<Record<string, string>> | undefined
  /** What 0.6.0 writes and reads in place of `security`. */
  readonly protection?: Protection | undefined
  readonly state: BackupFile
  readonly users?: BackupFile | undefined
  readonly log: readonly LogFile[]
  readonly archive: readonly ArchiveFile[]
}

/** One backup. */
export interface Snapshot {
  /** When it was taken, in ISO 8601. */
  readonly time: string
  readonly brokers: readonly BrokerBackup[]
  /** The name servers' `kvConfig.json`, if there are ordered topics. */
  readonly nameServer?: object | undefined
  /** Present only if some snapshots could not be read when this one was taken. */
  readonly laterFiles?: LaterFiles | undefined
}

/** The names of files that were written after some snapshots, which therefore cannot need them. */
export interface LaterFiles {
  readonly after: readonly string[]
  readonly files: readonly string[]
}

/** What the name of a file says. */
export interface ParsedName {
  readonly stem: string
  readonly bytes: number | undefined
  readonly sha256: string
}

/** `undefined` for what other programs have left among the files, and for a name that could lead out of the backup. */
export function parseName(name: string): ParsedName | undefined {
  const { stem, bytes, sha256 } = NAME.exec(name)?.groups ?? {}
  if (stem === undefined || sha256 === undefined) return undefined
  return { stem, bytes: bytes === undefined ? undefined : Number(bytes), sha256 }
}

/** The part of a valid name that its writer chose. */
export function stemOf(name: string): string {
  return parseName(name)!.stem
}

/** The number in the stem of a snapshot, or 0 if somebody has given it a name without one. */
export function numberOf(stem: string): number {
  return Number.parseInt(stem) || 0
}

/** Sorts stems of snapshots by their numbers, and equal numbers by their times. */
export function compareStems(a: string, b: string): number {
  return numberOf(a) - numberOf(b) || Number(a > b) - Number(a < b)
}

/** The folder of a broker's files of one kind. */
export function folderOf(brokerName: string, kind: 'state' | 'log' | 'archive'): string {
  return `${BROKERS}/${encodeURIComponent(brokerName).replaceAll('.', '%2E')}/${kind}`
}

/** All files of these brokers. */
export function filesOf(brokers: readonly BrokerBackup[]): BackupFile[] {
  return brokers.flatMap(({ state, users, log, archive }) => [state, ...(users ? [users] : []), ...log, ...archive])
}

/** The sum of their sizes. */
export function bytesOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** The objects of a broker's archive, each as the files whose bytes make it up. */
export function objectsOf({ archive }: BrokerBackup): ArchiveFile[][] {
  const objects: ArchiveFile[][] = []
  for (const file of archive) {
    if ((file.part ?? 0) === 0) objects.push([])
    objects.at(-1)!.push(file)
  }
  return objects
}

/** Whether this object was damaged when it was copied. */
export function wasDamaged(object: readonly BackupFile[]): boolean {
  return object.some(({ name }) => stemOf(name).endsWith(DAMAGED))
}
