/** Compares the log files of a backup with the log of a master. */
import { type Repository, isFileFault, joined } from './repository.js'
import { type BackupFile, type LogFile, stemOf } from './snapshot.js'
import type { Source } from './source.js'

const POSITION_DIGITS = 20
const LENGTH_BYTES = 4

/** What the stem of a log file says. */
interface LogStem {
  readonly start: number
  /** Where its last record starts. */
  readonly last: number
  readonly end: number
  /** Of its bytes from `last` on. Absent in format 1. */
  readonly mark: string | undefined
}

/** The stem of a new file. With the mark in it, the file can be reused without being read, also from cold storage. */
export function logStem({ start, last, end, mark }: LogStem): string {
  const positions = [start, last, end].map(position => String(position).padStart(POSITION_DIGITS, '0'))
  return [...positions, mark].join('-')
}

/** The stem that a file with these plain bytes has under the current key. */
export function currentLogStem(repository: Repository, file: BackupFile, content: Buffer): string {
  const stem = parseStem(file)
  return logStem({ ...stem, mark: repository.markOf(content.subarray(stem.last - stem.start)) })
}

/** A file of the folder `log` with its positions. */
export function asLogFile(file: BackupFile): LogFile {
  const { start, end } = parseStem(file)
  return { ...file, start, end }
}

/**
 * Whether a file has the master's records. Two logs that agree on one record agree before it too, so the last one
 * decides. A file that does not is of another store, or of a history that a failover or a restore has replaced.
 */
export async function agrees(source: Source, repository: Repository, file: BackupFile): Promise<boolean> {
  return (await keyIfAgrees(source, repository, file)) !== undefined
}

/** Which key a file has that {@link agrees}: that with which new files are written, or another that was given. */
export async function keyIfAgrees(
  source: Source,
  repository: Repository,
  file: BackupFile
): Promise<'current' | 'former' | undefined> {
  const stem = parseStem(file)
  if (stem.end > source.summary.logEnd) return undefined
  if (stem.mark === undefined && repository.isEncrypted) return undefined
  try {
    const { records, next, lost } = await source.log(stem.last, stem.end)
    if (lost !== undefined) {
      if (!(await agreesBeforeLoss(source, await repository.readWhole(file), stem, stem.last))) return undefined
      return (await repository.hasCurrentKey(file)) ? 'current' : 'former'
    }
    if (next !== stem.end) return undefined
    if (stem.mark !== undefined) {
      const index = repository.marksOf(records).indexOf(stem.mark)
      if (index < 0) return undefined
      return index === 0 ? 'current' : 'former'
    }
    const start = stem.last - stem.start
    if (start + records.length !== file.bytes) return undefined
    const stored = await joined(repository.storage.read(file.name, { start, end: file.bytes }))
    return records.equals(stored) ? 'current' : undefined
  } catch (error) {
    if (isFileFault(error)) return undefined
    throw error
  }
}

/** The file may be the only copy of what the master has lost, so the last record that both have decides. */
async function agreesBeforeLoss(source: Source, content: Buffer, stem: LogStem, position: number): Promise<boolean> {
  const { start, end } = stem
  const { records, lost } = await source.log(position, end)
  if (lost === undefined || lost.start > position) {
    const length = content.readInt32BE(position - start)
    return records.subarray(0, length).equals(content.subarray(position - start, position - start + length))
  }
  if (lost.end > end) return false
  if (lost.start <= start) return true
  for (let at = start; at < lost.start && at - start + LENGTH_BYTES <= content.length;) {
    const after = at + Math.max(1, content.readInt32BE(at - start))
    if (after === lost.start) return agreesBeforeLoss(source, content, stem, at)
    at = after
  }
  return false
}

function parseStem({ name }: BackupFile): LogStem {
  const [start, last, end, mark] = stemOf(name).split('-')
  return { start: Number(start), last: Number(last), end: Number(end), mark }
}
