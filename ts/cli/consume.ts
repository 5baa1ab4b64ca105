import type { Command } from 'commander'
import type { MessageExt } from '../message/message-ext.js'
import { warnOfMissingTopic, withAdmin } from './admin/command.js'
import { whole } from './arguments.js'
import type { ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { type PostFlags, addPostOptions, pusherOf } from './consume-post.js'
import { BrokerError } from '../errors.js'
import { CONSUME_GROUP } from '../message/topics.js'
import { counted } from '../format.js'
import { ResponseCode } from '../remoting/request-code.js'
import { jsonOf } from '../message/message-json.js'
import { type Terminal, untilStopped } from './terminal.js'

interface Options extends ConnectionFlags, PostFlags {
  readonly topic: string
  readonly group: string
  readonly tags: string
  readonly fromFirst?: true
  readonly json?: true
}

const NOTES = `
Prints one line for each message: time stored, broker:queue@offset, tags, body.
The broker stores the group's offsets, so the next run resumes where this one
stopped, and concurrent runs share the messages. The lag of the default group
is never a fault.
With --post, a 2xx acknowledges a message, and anything else is retried.`

/** `rocketmq-native consume` */
export function consumeCommand(terminal: Terminal): Command {
  const command = clientCommand('consume')
    .summary('print messages as they arrive, or post them to a URL')
    .description('Joins a consumer group and prints messages as they arrive.')
    .requiredOption('-t, --topic <topic>', 'topic to read')
    .option('-g, --group <group>', 'consumer group', CONSUME_GROUP)
    .option('--tags <expression>', 'only these tags: "A || B", or "*" for all', '*')
    .option('--from-first', 'start at the oldest message if the group is new, as --post does')
    .option('--count <n>', 'stop after this many messages', whole(1, Number.MAX_SAFE_INTEGER))
    .option('--json', 'print each message with its metadata as a line of JSON')
  return addPostOptions(command)
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const stop = terminal.stopSignal()
  terminal.exitOnOutputError()
  const { PushConsumer } = await import('../consumer/push-consumer.js')
  const { FailureLog } = await import('./failure-log.js')
  using pusher = await pusherOf(options, terminal.env)
  const failures = new FailureLog(text => terminal.printError(`warning: ${terminal.inFlagTerms(text)}`))
  const warn = pusher === undefined ? terminal.warn : failures.report
  let refusals: [error: Error, doing: string][] | undefined = []
  await using consumer = new PushConsumer({
    namesrvAddr: options.nameServer,
    consumerGroup: options.group,
    ...connectionOf(options, terminal.env),
    ...(options.fromFirst && { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }),
    ...pusher?.consumerOptions,
    onError: (error, doing, failed) => {
      const isRefusal = error instanceof BrokerError && error.responseCode === ResponseCode.NO_PERMISSION
      if (isRefusal && refusals !== undefined) refusals.push([error, doing])
      else warn(error, doing, failed)
    }
  })
  const enough = new AbortController()
  const format = options.json ? jsonLine : textLine
  let consumed = 0
  const count = (): void => {
    if (++consumed !== options.count) return
    // Shuts down at once, so that no further message is committed without being printed.
    void consumer.shutdown()
    enough.abort()
  }
  consumer.subscribe(options.topic, options.tags)
  consumer.registerMessageListener(([message]) => {
    if (pusher !== undefined) return pusher.post(message!, consumer).then(count)
    terminal.print(format(message!))
    return count()
  })
  await consumer.start()
  // One broker may refuse while another has queues to read.
  if (refusals.length > 0 && !consumer.assignedMessageQueues.some(({ topic }) => topic === options.topic))
    throw refusals[0]![0]
  for (const [error, doing] of refusals) terminal.warn(error, doing)
  refusals = undefined
  await checkTopic(terminal, options)
  await untilStopped(AbortSignal.any([stop, enough.signal]))
  if (pusher !== undefined && stop.aborted)
    terminal.printError(`stopping (${stop.reason}): finishing the calls in progress`)
  await consumer.shutdown()
  failures.flush()
  const total = counted(consumed, 'message')
  if (pusher === undefined) terminal.printError(`consumed ${total}`)
  else terminal.printError(`posted ${total}, ${counted(pusher.failures, 'call')} failed`)
}

/** A consumer waits for its topic to be created, so a misspelt one would look like a quiet one. */
async function checkTopic(terminal: Terminal, options: Options): Promise<void> {
  const check = withAdmin(terminal, options, admin => warnOfMissingTopic(terminal, admin, options.topic))
  // The consumer meets the same failure, and reports it.
  if (await check.catch(() => false)) terminal.printError('waiting for it to be created')
}

function textLine(message: MessageExt): string {
  const { brokerName, queueId, queueOffset, storeTimestamp, tags = '-' } = message
  const place = `${brokerName}:${queueId}@${queueOffset.toString()}`
  return `${new Date(storeTimestamp).toISOString()} ${place} ${tags} ${message.body.toString()}`
}

function jsonLine(message: MessageExt): string {
  return JSON.stringify(jsonOf(message))
}
