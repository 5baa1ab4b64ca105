/** Reads the records in the files of a backup, as they are stored and a few hundred at a time. */
import { MessageExt, type ReceivedFrom, viewRecords } from '../../message/message-ext.js'
import { type NativeObjectRun, continueCrc32, readObjectEntries } from '../../native.js'
import { ByteReader } from './byte-reader.js'

const LENGTH_BYTES = 4
/** All that a backup has of the blank at the end of a log file. */
const BLANK_BYTES = 8
const GROUP_BYTES = 256 * 1024

/** The records up to a position of the reader, or else up to the end of a log file. */
export async function* recordsOf(
  reader: ByteReader,
  from: ReceivedFrom,
  end = Infinity
): AsyncGenerator<MessageExt[], void, void> {
  while (reader.position < end) {
    const head = await reader.peek(BLANK_BYTES + 1)
    if (head.length <= BLANK_BYTES && end === Infinity) return
    const bytes = await reader.peek(head.length < LENGTH_BYTES ? 0 : head.readInt32BE())
    const length = wholeRecordBytes(bytes.subarray(0, end - reader.position))
    if (length === 0)
      throw new Error(`the backup of broker ${from.brokerName} has a malformed record; run "restore --verify"`)
    yield viewRecords(bytes.subarray(0, length), from)
    await reader.skipTo(reader.position + length)
  }
}

function wholeRecordBytes(bytes: Buffer): number {
  let end = 0
  while (end < GROUP_BYTES && end + BLANK_BYTES < bytes.length) {
    const length = bytes.readInt32BE(end)
    if (length <= BLANK_BYTES || end + length > bytes.length) break
    end += length
  }
  return end
}

/** The records of an object of the archive. `content` begins with its description. */
export async function* recordsOfObject(
  content: AsyncIterable<Buffer>,
  runs: readonly NativeObjectRun[],
  from: ReceivedFrom
): AsyncGenerator<MessageExt[], void, void> {
  await using reader = new ByteReader(content)
  await reader.line()
  const base = reader.position
  for (const { start, entriesAt } of runs) {
    await reader.skipTo(base + start)
    yield* recordsOf(reader, from, base + entriesAt)
  }
  await reader.skipTo(Infinity)
}

/**
 * The intact records of an object that was damaged in the broker's archive. Their checksums follow them, so the object
 * is read twice, side by side.
 *
 * @param onLost receives how many records of a run are not intact
 */
export async function* recordsOfDamagedObject(
  open: () => AsyncIterable<Buffer>,
  runs: readonly NativeObjectRun[],
  from: ReceivedFrom,
  onLost: (count: number) => void
): AsyncGenerator<MessageExt[], void, void> {
  await using ahead = new ByteReader(open())
  await using reader = new ByteReader(open())
  await ahead.line()
  const base = ahead.position
  for (const run of runs) {
    await ahead.skipTo(base + run.entriesAt)
    const entryBytes = run.end - run.entriesAt
    let lost = run.count
    for (const { position, size, crc } of readObjectEntries(
      run,
      (await ahead.peek(entryBytes)).subarray(0, entryBytes)
    )) {
      await reader.skipTo(base + position)
      // A damaged size must not decide how much is held in memory.
      if ((await reader.peek(LENGTH_BYTES)).readUInt32BE() !== size) continue
      const record = (await reader.peek(size)).subarray(0, size)
      if (continueCrc32(0, record) !== crc) continue
      lost--
      yield [new MessageExt(record, 0, from)]
    }
    onLost(lost)
  }
}
