/** Copies what a repository lacks of a master's log. */
import type { CopyContext } from './broker-copy.js'
import { asLogFile, currentLogStem, keyIfAgrees, logStem } from './log-match.js'
import { isFileFault } from './repository.js'
import { type LogFile, folderOf } from './snapshot.js'
import { type LogPage, OutdatedState } from './source.js'
import { FILE_BYTES } from './uploads.js'

/** A file of this size is never joined with what follows it. */
const LARGE_BYTES = 4 * 1024 * 1024
/** A file below this size is copied again together with what follows it, however little that is. */
const SMALL_BYTES = 64 * 1024
const BLANK_HEAD_BYTES = 8

/** Stored files with the master's records from some position on, by their keys. */
interface Known {
  current?: LogFile
  former?: LogFile
}

/**
 * The files that have the whole log, in their order.
 *
 * @param knownEnd the end of the log in the previous snapshot of this store. What is before it does not count as new.
 */
export async function copyLog(context: CopyContext, knownEnd: number): Promise<LogFile[]> {
  const { source, uploads, onProgress } = context
  const { brokerName, logStart, logEnd } = source.summary
  const byStart = new Map<number, LogFile[]>()
  const stored = uploads.stored(folderOf(brokerName, 'log')).map(asLogFile)
  for (const file of stored.toSorted((a, b) => b.end - a.end)) {
    if (!byStart.has(file.start)) byStart.set(file.start, [])
    byStart.get(file.start)!.push(file)
  }
  const files: LogFile[] = []
  for (let start = logStart; start < logEnd; start = files.at(-1)!.end) {
    const known = await firstThatAgree(context, byStart.get(start) ?? [])
    const file = await nextFile(context, start, known)
    const newBytes = file === known.current ? 0 : Math.min(file.bytes, Math.max(0, file.end - knownEnd))
    onProgress(file.end - start, newBytes)
    files.push(file)
  }
  return files
}

async function firstThatAgree({ source, repository }: CopyContext, files: readonly LogFile[]): Promise<Known> {
  const known: Known = {}
  for (const file of files) {
    const key = await keyIfAgrees(source, repository, file)
    if (key !== undefined) known[key] ??= file
    if (key === 'current') break
  }
  return known
}

async function nextFile(context: CopyContext, start: number, { current, former }: Known): Promise<LogFile> {
  const { source, repository, uploads, onWarning } = context
  const { brokerName } = source.summary
  if (current !== undefined && isWorthKeeping(context, current)) return current
  const pages = await readPages(context, start)
  const { last, next: end, records } = pages.at(-1)!
  const isWaitingForRepair = records.length === 0
  const losses = pages.flatMap(({ lost }) => lost ?? [])
  if (isWaitingForRepair || losses.length > 0) {
    // The stored file may have the only good copy of a message.
    const kept = current ?? (former && (await encryptAgain(context, former)))
    if (kept !== undefined) return kept
  }
  if (isWaitingForRepair) throw new OutdatedState(`its log is damaged at position ${end}, and waits for a repair`)
  for (const lost of losses)
    onWarning(
      `the log of broker ${brokerName} is damaged at position ${lost.start}, so this backup lacks the messages ` +
        'there; run "doctor"'
    )
  const lastPageStart = pages.at(-2)?.next ?? start
  const stem = logStem({ start, last, end, mark: repository.markOf(records.subarray(last - lastPageStart)) })
  const parts = pages.map(page => page.records)
  return { ...(await uploads.add(folderOf(brokerName, 'log'), stem, parts)), start, end }
}

/** `undefined` if the file cannot be read. */
async function encryptAgain({ source, repository, uploads }: CopyContext, file: LogFile): Promise<LogFile | undefined> {
  const content = await repository.readWhole(file).catch((error: unknown) => {
    if (!isFileFault(error)) throw error
  })
  if (content === undefined) return undefined
  const folder = folderOf(source.summary.brokerName, 'log')
  return { ...file, ...(await uploads.add(folder, currentLogStem(repository, file, content), [content])) }
}

/**
 * Each backup ends the log with a short file. If all of those stayed, a snapshot would grow with the number of earlier
 * ones. So a short file is copied again together with what follows it, once that is as long as the file itself.
 */
function isWorthKeeping({ source }: CopyContext, { start, end }: LogFile): boolean {
  const { logEnd, logFileBytes } = source.summary
  const length = end - start
  if (end === logEnd || end % logFileBytes === 0 || length >= LARGE_BYTES) return true
  return length >= SMALL_BYTES && length > logEnd - end
}

/** A file ends where one of the log does, so that it stays usable when retention has deleted that. */
async function readPages({ source }: CopyContext, start: number): Promise<LogPage[]> {
  const { logEnd, logFileBytes } = source.summary
  const pages: LogPage[] = []
  for (let from = start; ;) {
    const page = await source.log(from, logEnd)
    // A file's last record identifies the log that it is from. The blank that pads the end of a log file is the same
    // in many logs, so it gets a file of its own.
    if (page.records.length === BLANK_HEAD_BYTES && pages.length > 0) return pages
    pages.push(page)
    const { next } = page
    if (next === from || next >= logEnd || next % logFileBytes === 0 || next - start >= FILE_BYTES) return pages
    from = next
  }
}
