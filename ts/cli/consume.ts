import type { Command } from 'commander'
import type { MessageExt } from '../message/message-ext.js'
import { warnOfMissingTopic, withAdmin } from './admin/command.js'
import { whole } from './arguments.js'
import type { ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { BrokerError } from '../errors.js'
import { counted } from '../format.js'
import { ResponseCode } from '../remoting/request-code.js'
import { jsonOf } from './message-json.js'
import { type Terminal, untilStopped } from './terminal.js'

interface Options extends ConnectionFlags {
  readonly topic: string
  readonly group?: string
  readonly tags: string
  readonly fromFirst?: true
  readonly count?: number
  readonly json?: true
}

/** Without a group it starts this far back, so that it prints what `send` has just sent. */
const RECENT_MS = 60_000

const NOTES = `
Prints one line for each message: time stored, broker:queue@offset, tags, body.
Without -g it starts with the messages of the last minute, and stores nothing on
the broker. With -g the broker stores the group's offsets, so the next run
resumes where this one stopped, and concurrent runs share the messages.`

/** `rocketmq-native consume` */
export function consumeCommand(terminal: Terminal): Command {
  return clientCommand('consume')
    .summary('print messages as they arrive')
    .description('Prints the messages of a topic as they arrive.')
    .requiredOption('-t, --topic <topic>', 'topic to read')
    .option('-g, --group <group>', 'consume as a member of this group (default: none)')
    .option('--tags <expression>', 'only these tags: "A || B", or "*" for all', '*')
    .option('--from-first', 'start at the oldest message; with -g, only if the group is new')
    .option('--count <n>', 'stop after this many messages', whole(1, Number.MAX_SAFE_INTEGER))
    .option('--json', 'print each message with its metadata as a line of JSON')
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const stop = terminal.stopSignal()
  terminal.exitOnOutputError()
  const enough = new AbortController()
  const signal = AbortSignal.any([stop, enough.signal])
  const format = options.json ? jsonLine : textLine
  let printed = 0
  const print = (message: MessageExt): void => {
    terminal.print(format(message))
    if (++printed === options.count) enough.abort()
  }
  const { group } = options
  await Promise.all([
    group === undefined
      ? readAlone(terminal, options, print, signal)
      : readInGroup(terminal, options, group, print, signal),
    checkTopic(terminal, options)
  ])
  terminal.printError(`consumed ${counted(printed, 'message')}`)
}

/** A reader waits for its topic to be created, so a misspelt one would look like a quiet one. */
async function checkTopic(terminal: Terminal, options: Options): Promise<void> {
  const check = withAdmin(terminal, options, admin => warnOfMissingTopic(terminal, admin, options.topic))
  // The reader meets the same failure, and reports it.
  if (await check.catch(() => false)) terminal.printError('waiting for it to be created')
}

type Print = (message: MessageExt) => void

async function readAlone(terminal: Terminal, options: Options, print: Print, signal: AbortSignal): Promise<void> {
  const { follow } = await import('../consumer/follow/follow.js')
  const { topic, tags: filter, fromFirst } = options
  const from = fromFirst ? 'first' : new Date(Date.now() - RECENT_MS)
  const client = { namesrvAddr: options.nameServer, ...connectionOf(options, terminal.env), onError: terminal.warn }
  const messages = follow({ ...client, topic, filter, from, signal })
  if (!fromFirst && terminal.stderr.isTTY)
    terminal.printError('starting a minute ago; --from-first also prints older messages')
  for await (const message of messages) print(message)
}

async function readInGroup(
  terminal: Terminal,
  options: Options,
  group: string,
  print: Print,
  signal: AbortSignal
): Promise<void> {
  const { PushConsumer } = await import('../consumer/push-consumer.js')
  let refusals: [error: Error, doing: string][] | undefined = []
  await using consumer = new PushConsumer({
    namesrvAddr: options.nameServer,
    consumerGroup: group,
    ...connectionOf(options, terminal.env),
    consumeFromWhere: options.fromFirst ? 'CONSUME_FROM_FIRST_OFFSET' : 'CONSUME_FROM_LAST_OFFSET',
    onError: (error, doing) => {
      const isRefusal = error instanceof BrokerError && error.responseCode === ResponseCode.NO_PERMISSION
      if (isRefusal && refusals !== undefined) refusals.push([error, doing])
      else terminal.warn(error, doing)
    }
  })
  consumer.subscribe(options.topic, options.tags)
  consumer.registerMessageListener(([message]) => {
    print(message!)
    // Shuts down at once, so that no further message is committed without being printed.
    if (signal.aborted) void consumer.shutdown()
  })
  await consumer.start()
  // One broker may refuse while another has queues to read.
  if (refusals.length > 0 && !consumer.assignedMessageQueues.some(({ topic }) => topic === options.topic))
    throw refusals[0]![0]
  for (const [error, doing] of refusals) terminal.warn(error, doing)
  refusals = undefined
  await untilStopped(signal)
}

function textLine(message: MessageExt): string {
  const { brokerName, queueId, queueOffset, storeTimestamp, tags = '-' } = message
  const place = `${brokerName}:${queueId}@${queueOffset.toString()}`
  return `${new Date(storeTimestamp).toISOString()} ${place} ${tags} ${message.body.toString()}`
}

function jsonLine(message: MessageExt): string {
  return JSON.stringify(jsonOf(message))
}
