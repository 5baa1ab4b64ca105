import { createWriteStream } from 'node:fs'
import { rm, stat } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { toError } from '../../errors.js'
import { counted, grouped } from '../../format.js'
import { isReadable } from '../../message/sys-flag.js'
import { renameFile } from '../../rename.js'
import { jsonOf } from '../message-json.js'
import { ProgressBar } from '../progress-bar.js'
import { escapeControls, printError, stopSignal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { changeCommand, done, withAdmin } from './command.js'
import type { TimeRange } from './time-range.js'
import { offsetRanges, withTimeRange } from './time-range.js'

interface Options extends AdminCommandOptions, TimeRange {
  readonly topic: string
  readonly output?: string
}

/** Lines are written in chunks of about this many characters. */
const CHUNK_LENGTH = 64 * 1024

const NOTES = `
Writes one JSON object per line, queue by queue, in the format of consume --json.
A body that is not UTF-8 is in "bodyBase64". It exports the messages that are
stored when it starts, and changes no group's offsets.

Example:
  rocketmq-native messages export -t Orders -o orders.jsonl`

/** `rocketmq-native messages export` */
export function exportCommand(): Command {
  return withTimeRange(
    changeCommand('export', 'export a topic as JSON Lines').requiredOption('-t, --topic <topic>', 'topic')
  )
    .option('-o, --output <file>', 'write to this file, replacing it when complete (default: standard output)')
    .addHelpText('after', NOTES)
    .action(run)
}

async function run(options: Options): Promise<void> {
  const { output } = options
  await withAdmin(options, admin =>
    output === undefined
      ? pipeline(chunksOf(admin, options), process.stdout, { end: false })
      : writeFile(output, chunksOf(admin, options))
  )
}

/** A failed or interrupted export must not look like a complete one, or destroy the previous one. */
async function writeFile(path: string, chunks: AsyncIterable<string>): Promise<void> {
  const existing = await stat(path).catch(() => undefined)
  // A device or a pipe must be written to, not replaced.
  if (existing?.isFile() === false) return pipeline(chunks, createWriteStream(path))
  const temporary = `${path}.${process.pid}.partial`
  const signal = stopSignal()
  try {
    await pipeline(chunks, createWriteStream(temporary, { flush: true, mode: existing?.mode }), { signal })
    await renameFile(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true })
    throw new Error(`${path} was not written: ${signal.aborted ? 'stopped' : toError(error).message}`, { cause: error })
  }
}

async function* chunksOf(admin: Admin, options: Options): AsyncGenerator<string, void, void> {
  const { topic, output } = options
  const ranges = await offsetRanges(admin, topic, options)
  const total = ranges.reduce((sum, { from, to }) => sum + to - from, 0)
  using bar = new ProgressBar(grouped)
  // The bar would mix with the messages.
  const showsProgress = output !== undefined || !process.stdout.isTTY
  let exported = 0
  let chunk = ''
  for (const { queue, from, to } of ranges) {
    for await (const message of admin.messages.readRange(queue, from, to)) {
      if (!isReadable(message)) {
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
  }
  yield chunk
  bar.end()
  if (exported < total)
    printError(`warning: ${counted(total - exported, 'message')} expired during the export, or could not be read`)
  done(`exported ${counted(exported, 'message')} from topic ${topic}`)
}
