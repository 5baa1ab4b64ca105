import { type Command, Option } from 'commander'
import { isUtf8 } from 'node:buffer'
import { constants } from 'node:os'
import { addAbortSignal } from 'node:stream'
import { MAX_PRIORITY } from '../message/job-fields.js'
import type { MessageInit } from '../message/message.js'
import { MessageConst } from '../message/properties.js'
import type { Producer } from '../producer/producer.js'
import { duration, encoding, pairs, whole } from './arguments.js'
import type { ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { inUtf8 } from './encoding.js'
import { noEffect } from './ignored-words.js'
import { linesOf } from './lines.js'
import type { Terminal } from './terminal.js'

interface Options extends ConnectionFlags {
  readonly topic: string
  readonly group: string
  readonly tags?: string
  readonly keys?: string
  readonly orderingKey?: string
  readonly liteTopic?: string
  readonly deduplicationId?: string
  readonly priority?: number
  readonly property?: Readonly<Record<string, string>>
  /** In milliseconds. */
  readonly delay?: number
  readonly delayLevel?: number
  readonly count: number
  readonly encoding?: string
}

/** A message, and the line of standard input that it comes from. */
interface Outgoing {
  readonly message: MessageInit
  readonly line: number | undefined
}

const NOTES = `
Without a body, each non-empty line of standard input is sent as one message,
byte for byte. Input with a byte-order mark is converted to UTF-8. It prints one
line per message: status, message id, broker, queue id and queue offset. It
stops at the first failure.`

/** `rocketmq-native send` */
export function sendCommand(terminal: Terminal): Command {
  const command = clientCommand('send')
    .summary('send messages')
    .description('Sends messages in order, and prints the result of each.')
    .argument('[body]', 'message body (default: each line of standard input)')
    .requiredOption('-t, --topic <topic>', 'topic to send to; by default brokers create it')
    .option('-g, --group <group>', 'producer group', 'rocketmq-native-cli')
    .option('--tags <tag>', 'tag, for consumers to filter by')
    .option('--keys <keys>', 'lookup keys, separated by spaces')
    .option('--ordering-key <key>', 'messages with the same key go to one queue, in order')
    .option('--lite-topic <name>', 'send to this lite topic of the topic')
    .option('--deduplication-id <id>', 'the topic stores one message with this id in its window')
    .addOption(
      new Option('--priority <n>', 'priority from 0, on a topic of type PRIORITY; higher ones go first')
        .argParser(whole(0, MAX_PRIORITY))
        .conflicts(['orderingKey', 'liteTopic'])
    )
    .option('-p, --property <name=value>', 'user property; can be repeated', pairs)
    .option('--delay <duration>', 'deliver after this time: 30s, 10m, 2h or 1d', duration)
    .addOption(
      new Option('--delay-level <n>', 'deliver after this delay level, from 1; works on 4.x brokers')
        .argParser(whole(1, 1_000))
        .conflicts('delay')
    )
    .option('--count <n>', 'send each message this many times', whole(1, 1_000_000_000), 1)
    .option(
      '--encoding <name>',
      'convert standard input from this encoding to UTF-8: latin1, gbk, utf-16le, ...',
      encoding
    )
  return noEffect(command, ['--encoding'], 'on a body that is an argument', () => command.args.length > 0)
    .addHelpText('after', NOTES)
    .action((body: string | undefined, options: Options) => run(terminal, body, options))
}

async function run(terminal: Terminal, body: string | undefined, options: Options): Promise<void> {
  terminal.exitOnOutputError()
  for (const text of [
    body,
    options.tags,
    options.keys,
    options.orderingKey,
    options.deduplicationId,
    ...Object.entries(options.property ?? {}).flat()
  ]) {
    // Node.js replaces invalid UTF-8 in arguments with U+FFFD.
    if (text?.includes('\ufffd')) throw new Error('an argument is not valid UTF-8; use standard input for other bytes')
  }
  if ((options.deduplicationId ?? options.property?.['__DEDUPLICATION_ID']) !== undefined && body === undefined)
    throw new Error('--deduplication-id needs a body: all lines after the first would be its duplicates')
  const { Producer } = await import('../producer/producer.js')
  await using producer = new Producer({
    namesrvAddr: options.nameServer,
    producerGroup: options.group,
    ...connectionOf(options, terminal.env),
    onError: terminal.warn
  })
  await producer.start()
  const endInput = new AbortController()
  const messages =
    body === undefined
      ? messagesOfInput(terminal, producer.options.maxMessageSize, options, endInput.signal)
      : copies(body, undefined, options)
  try {
    await sendAll(terminal, producer, messages, () => endInput.abort())
  } finally {
    endInput.abort()
  }
}

/** @param endInput ends a wait for the next message */
async function sendAll(
  terminal: Terminal,
  producer: Producer,
  messages: Generator<Outgoing> | AsyncGenerator<Outgoing>,
  endInput: () => void
): Promise<void> {
  const { OrderedSender, resultLine } = await import('./ordered-sender.js')
  // The first message goes alone, so a wrong address or a missing permission fails within one timeout.
  const first = await messages.next()
  if (first.done) return
  const { message: sample } = first.value
  terminal.print(resultLine(await producer.send(sample)))

  const sender = new OrderedSender(terminal, producer, endInput)
  const stop = terminal.stopSignal()
  stop.addEventListener('abort', () => {
    terminal.exitCode = 128 + constants.signals[stop.reason as NodeJS.Signals]
    endInput()
    // It fails the sends that wait for a broker or a quota. The disposal in `run()` reports its errors.
    producer.shutdown().catch(() => undefined)
  })
  let mayFixQueues = !choosesQueue(sample)
  try {
    for await (const { message, line } of messages) {
      if (mayFixQueues) await sender.fixQueues(message.topic)
      mayFixQueues = false
      if (!(await sender.add(message, line))) break
    }
  } catch (error) {
    if (!stop.aborted) throw error
  } finally {
    // The failure of a send replaces an error of the input, which is later or follows from it.
    await sender.finish()
  }
}

function choosesQueue({ orderingKey, liteTopic, deduplicationId, priority, properties = {} }: MessageInit): boolean {
  const { SHARDING_KEY, LITE_TOPIC, DEDUPLICATION_ID, PRIORITY } = MessageConst
  const hasProperty = [SHARDING_KEY, LITE_TOPIC, DEDUPLICATION_ID, PRIORITY].some(name => name in properties)
  return hasProperty || (orderingKey ?? liteTopic ?? deduplicationId ?? priority) !== undefined
}

async function* messagesOfInput(
  terminal: Terminal,
  maxBytes: number,
  options: Options,
  signal: AbortSignal
): AsyncGenerator<Outgoing> {
  let hasWarned = false
  let number = 0
  for await (const line of linesOf(inUtf8(addAbortSignal(signal, terminal.stdin), options.encoding), maxBytes)) {
    number++
    if (line.length === 0) continue
    if (!hasWarned && !isUtf8(line)) {
      hasWarned = true
      terminal.printError('a line is not valid UTF-8 and was sent unchanged; use --encoding to convert it')
    }
    for (const copy of copies(line, number, options)) yield copy
  }
}

function* copies(body: string | Buffer, line: number | undefined, options: Options): Generator<Outgoing> {
  const { topic, tags, keys, orderingKey, liteTopic, deduplicationId, priority } = options
  const { property: properties, delay: delayMs, delayLevel: delayTimeLevel } = options
  const message = {
    topic,
    body,
    tags,
    keys,
    orderingKey,
    liteTopic,
    deduplicationId,
    priority,
    properties,
    delayMs,
    delayTimeLevel
  }
  for (let sent = 0; sent < options.count; sent++) yield { message, line }
}
