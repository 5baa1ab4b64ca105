import { createWriteStream } from 'node:fs'
import { open, rm, stat } from 'node:fs/promises'
import { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { callbackify } from 'node:util'
import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { FIRST_CONTACT_MS, waitOut } from '../../client/wait-out.js'
import { toError } from '../../errors.js'
import { counted, grouped } from '../../format.js'
import { Heap } from '../../heap.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isReadable } from '../../message/sys-flag.js'
import { renameFile } from '../../rename.js'
import { jsonOf } from '../../message/message-json.js'
import { ProgressBar } from '../progress-bar.js'
import { type Terminal, escapeControls } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { changeCommand, withAdmin } from './command.js'
import type { TimeRange } from './time-range.js'
import { offsetRanges, withTimeRange } from './time-range.js'

interface Options extends AdminCommandOptions, TimeRange {
  readonly topic: string
  readonly output?: string
  readonly broker?: readonly string[]
}

/** Lines are written in chunks of about this many characters. */
const CHUNK_LENGTH = 64 * 1024

const NOTES = `
Writes one JSON object per line, in the format of consume --json: queue by queue,
or for lite topics in the order in which they were stored.
A body that is not UTF-8 is in "bodyBase64". It exports the messages that are
stored when it starts, and changes no group's offsets.

Example:
  rocketmq-native messages export -t Orders -o orders.jsonl`

/** `rocketmq-native messages export` */
export function exportCommand(terminal: Terminal): Command {
  return withTimeRange(
    changeCommand('export', 'export a topic as JSON Lines').requiredOption('-t, --topic <topic>', 'topic')
  )
    .option('-o, --output <file>', 'write to this file, replacing it when complete (default: standard output)')
    .option('-b, --broker <broker...>', 'only the messages on these brokers')
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const { output } = options
  await withAdmin(terminal, options, admin =>
    output === undefined
      ? pipeline(chunksOf(terminal, admin, options), terminal.stdout, { end: false })
      : writeFile(terminal, output, chunksOf(terminal, admin, options))
  )
}

/** A failed or interrupted export must not look like a complete one, or destroy the previous one. */
async function writeFile(terminal: Terminal, path: string, chunks: AsyncIterable<string>): Promise<void> {
  const existing = await stat(path).catch(() => undefined)
  // A device or a pipe must be written to, not replaced.
  if (existing?.isFile() === false) return pipeline(chunks, createWriteStream(path))
  const temporary = `${path}.${process.pid}.partial`
  const signal = terminal.stopSignal()
  try {
    const file = await open(temporary, 'w', existing?.mode ?? 0o600)
    try {
      // A file stream would close the descriptor when the export fails, and the second close would hide the cause.
      const write = callbackify((chunk: Buffer, _encoding: BufferEncoding) => file.writeFile(chunk))
      await pipeline(chunks, new Writable({ write }), { signal })
      await file.sync()
    } finally {
      await file.close()
    }
    await renameFile(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true })
    throw new Error(`${path} was not written: ${signal.aborted ? 'stopped' : toError(error).message}`, { cause: error })
  }
}

async function* chunksOf(terminal: Terminal, admin: Admin, options: Options): AsyncGenerator<string, void, void> {
  const { topic, output } = options
  const ranges = await waitOut(FIRST_CONTACT_MS, () => offsetRanges(admin, topic, options, options.broker))
  const total = ranges.reduce((sum, { from, to }) => sum + to - from, 0)
  using bar = new ProgressBar(terminal.stderr, grouped)
  // The bar would mix with the messages.
  const showsProgress = output !== undefined || !terminal.stdout.isTTY
  let exported = 0
  let chunk = ''
  const readers = ranges.map(({ queue, from, to }) => admin.messages.readRange(queue, from, to)[Symbol.asyncIterator]())
  for await (const message of inExportOrder(readers)) {
    if (!isReadable(message)) {
      const queue = new MessageQueue(topic, message.brokerName, message.queueId)
      throw new Error(
        `message ${message.msgId} in ${queue.toString()} cannot be decompressed; skip it with --begin or --end`
      )
    }
    chunk += `${escapeControls(JSON.stringify(jsonOf(message)))}\n`
    exported++
    if (chunk.length < CHUNK_LENGTH) continue
    yield chunk
    chunk = ''
    if (showsProgress) bar.update(exported, total)
  }
  yield chunk
  bar.end()
  if (exported < total)
    terminal.printError(
      `warning: ${counted(total - exported, 'message')} expired during the export, or could not be read`
    )
  terminal.printError(`exported ${counted(exported, 'message')} from topic ${topic}`)
}

/** Queue by queue. But a lite topic may have been in several queues, so from its first message on the queues are merged. */
async function* inExportOrder(readers: AsyncIterator<MessageExt>[]): AsyncGenerator<MessageExt, void, void> {
  const heads = new Heap<[MessageExt, AsyncIterator<MessageExt>]>(([a], [b]) => isStoredBefore(a, b))
  const advance = async (reader: AsyncIterator<MessageExt>): Promise<void> => {
    const next = await reader.next()
    if (next.done !== true) heads.push([next.value, reader])
  }
  while (heads.first !== undefined || readers.length > 0) {
    if (readers.length > 0 && (heads.first === undefined || heads.first[0].liteTopic !== undefined)) {
      await advance(readers.shift()!)
      continue
    }
    const [message, reader] = heads.shift()!
    yield message
    await advance(reader)
  }
}

function isStoredBefore(a: MessageExt, b: MessageExt): boolean {
  return a.brokerName === b.brokerName ? a.commitLogOffset.lt(b.commitLogOffset) : a.storeTimestamp < b.storeTimestamp
}
