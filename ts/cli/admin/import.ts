import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { addAbortSignal } from 'node:stream'
import type { Command } from 'commander'
import { toError } from '../../errors.js'
import { counted, grouped } from '../../format.js'
import { messageFromStored } from '../../message/message.js'
import type { Producer } from '../../producer/producer.js'
import { encoding, whole } from '../arguments.js'
import { connectionOf } from '../connection.js'
import { inUtf8 } from '../encoding.js'
import { linesOf } from '../lines.js'
import { parseMessageLine } from '../../message/message-json.js'
import { ProgressBar } from '../progress-bar.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { changeCommand } from './command.js'
import type { ImportLine } from './import-sender.js'
import { ImportSender } from './import-sender.js'

interface Options extends AdminCommandOptions {
  readonly topic: string
  readonly fromLine: number
  readonly encoding?: string
}

/** JSON needs six characters for a control character. */
const MAX_ESCAPE_LENGTH = 6
/** Room for the properties and metadata of a line. */
const MAX_METADATA_BYTES = 256 * 1024

const NOTES = `
Reads what messages export and consume --json write, or lines such as
  {"body":"hello","tags":"new","keys":"k1","properties":{"region":"eu"}}
Messages get new ids and timestamps. Those with the same ordering key, and the
others from one source queue, stay in order. A file is validated before anything
is sent. After a failure, the error names the line to resume from.`

/** `rocketmq-native messages import` */
export function importCommand(terminal: Terminal): Command {
  return changeCommand('import', 'import JSON Lines into a topic')
    .argument('[file]', 'the file to read (default: standard input)')
    .requiredOption('-t, --topic <topic>', 'topic to send to')
    .option('--from-line <n>', 'skip the lines before this one', whole(1, Number.MAX_SAFE_INTEGER), 1)
    .option('--encoding <name>', 'encoding of the input, if not UTF-8: latin1, gbk, ...', encoding)
    .addHelpText('after', NOTES)
    .action((file: string | undefined, options: Options) => run(terminal, file, options))
}

async function run(terminal: Terminal, file: string | undefined, options: Options): Promise<void> {
  const path = file === '-' ? undefined : file
  if (path === undefined && terminal.stdin.isTTY)
    throw new Error('name a file to import, or pipe JSON Lines to standard input')
  const { Producer } = await import('../../producer/producer.js')
  await using producer = new Producer({
    namesrvAddr: options.nameServer,
    producerGroup: 'rocketmq-native-cli',
    ...connectionOf(options, terminal.env),
    onError: terminal.warn
  })
  const total = path === undefined ? undefined : await validate(terminal, path, producer, options)
  await producer.start()
  const sender = new ImportSender(producer, options.fromLine)
  const signal = terminal.stopSignal()
  using bar = new ProgressBar(terminal.stderr, grouped)
  try {
    try {
      const input = addAbortSignal(signal, path === undefined ? terminal.stdin : createReadStream(path))
      for await (const line of parseLines(input, producer, options)) {
        if (await sender.add(line)) bar.update(sender.sent, total)
      }
    } finally {
      await sender.flush()
    }
  } catch (error) {
    bar.end()
    const why = signal.aborted ? 'stopped' : toError(error).message
    const duplicates = sender.uncertain > 0 ? `, which may duplicate up to ${counted(sender.uncertain, 'message')}` : ''
    const resume = `resume with --from-line ${sender.nextLine}${duplicates}`
    throw new Error(`${why}; imported ${counted(sender.sent, 'message')}; ${resume}`, { cause: error })
  }
  bar.end()
  for (const [status, count] of sender.unconfirmed)
    terminal.printError(`warning: ${counted(count, 'message')} stored with status ${status}`)
  terminal.printError(`imported ${counted(sender.sent, 'message')} into topic ${options.topic}`)
}

/** Checks every line of a regular file, and counts its messages. A pipe can be read only once. */
async function validate(
  terminal: Terminal,
  path: string,
  producer: Producer,
  options: Options
): Promise<number | undefined> {
  try {
    const file = await stat(path)
    if (file.isFIFO() || file.isCharacterDevice() || file.isSocket()) return undefined
    const input = createReadStream(path)
    using bar = new ProgressBar(terminal.stderr)
    let total = 0
    for await (const _ of parseLines(input, producer, options)) {
      total++
      bar.update(input.bytesRead, file.size)
    }
    return total
  } catch (error) {
    throw new Error(`${path}: ${toError(error).message}; nothing was imported`, { cause: error })
  }
}

async function* parseLines(
  input: AsyncIterable<Buffer>,
  producer: Producer,
  options: Options
): AsyncGenerator<ImportLine, void, void> {
  const { topic, fromLine } = options
  const { maxMessageSize } = producer.options
  const maxLineBytes = maxMessageSize * MAX_ESCAPE_LENGTH + MAX_METADATA_BYTES
  let number = 0
  for await (const line of linesOf(inUtf8(input, options.encoding), maxLineBytes)) {
    if (++number < fromLine || line.every(byte => byte <= 0x20)) continue
    let parsed: ImportLine
    try {
      const { content, source } = parseMessageLine(line)
      const message = messageFromStored({ ...content, topic })
      const { length } = message.body
      if (length === 0 || length > maxMessageSize)
        throw new Error(`the body has ${length} bytes; it must have 1 to ${maxMessageSize}`)
      parsed = { number, message, source, bytes: length + message.encodeProperties('').length }
    } catch (error) {
      throw new Error(`line ${number}: ${toError(error).message}`, { cause: error })
    }
    yield parsed
  }
}
