import { parseJson, toJson } from '../../message/json.js'
import type { MessageExt } from '../../message/message-ext.js'
import { type MessageStore, hasKey } from '../../store/message-store.js'
import type { StoreStats } from '../../store/types.js'
import type { Terminal } from '../terminal.js'
import { openToRead } from './open.js'
import { ProgressBar } from '../progress-bar.js'

interface Options {
  readonly topic?: string
  readonly queue?: number
  readonly from?: bigint
  readonly to?: bigint
  readonly key?: string
  readonly max?: number
  readonly body: 'text' | 'json' | 'hex' | 'base64' | 'none'
}

type Scope = { readonly [Name in 'topic' | 'from' | 'to']?: Options[Name] | undefined }

/** The limit of an index lookup. For more matches, scanning the log is faster. */
const MOST_BY_KEY = 10_000

/** The progress bar appears after this many messages without a match. */
const SILENT_MESSAGES = 10_000

/** `rocketmq-native store cat` */
export async function cat(terminal: Terminal, directory: string, options: Options): Promise<void> {
  const { topic, queue, key, max = Infinity } = options
  if (queue !== undefined && topic === undefined) throw new Error('option --queue needs --topic')
  if (options.from !== undefined && options.to !== undefined && options.from > options.to)
    throw new Error('--from must not be after --to')
  terminal.exitOnOutputError()
  await using store = await openToRead(terminal, directory)
  const bar = new ProgressBar(terminal.stderr)
  let log: StoreStats['commitLog'] | undefined
  let looked = 0
  let printed = 0
  for await (const message of messagesOf(store, options)) {
    // Progress is shown only during long stretches without output.
    if (++looked % SILENT_MESSAGES === 0) {
      const { minOffset, maxOffset } = (log ??= (await store.stats()).commitLog)
      bar.update(Math.max(0, message.commitLogOffset.sub(minOffset).toNumber()), maxOffset.sub(minOffset).toNumber())
    }
    if (topic !== undefined && message.topic !== topic) continue
    if (queue !== undefined && message.queueId !== queue) continue
    if (key !== undefined && !hasKey(message, key)) continue
    looked = 0
    bar.end()
    const shown = options.body === 'none' ? message : { ...message.toJSON(), body: body(message.body, options.body) }
    terminal.print(toJson(shown))
    if (terminal.stdout.writableNeedDrain) await new Promise(resolve => terminal.stdout.once('drain', resolve))
    if (++printed >= max) return
  }
  bar.end()
  if (printed > 0 || topic === undefined) return
  const queueIds = store.queues().flatMap(each => (each.topic === topic ? each.queueId : []))
  if (queueIds.length === 0) terminal.printError(`warning: the store has no topic ${topic}`)
  else if (queue !== undefined && !queueIds.includes(queue))
    terminal.printError(`warning: the store has no queue ${queue} of topic ${topic}`)
}

/** The candidates, before filtering. */
function messagesOf(store: MessageStore, { topic, queue, from, to, key }: Options): AsyncIterable<MessageExt> {
  const isRange = from !== undefined || to !== undefined
  if (topic !== undefined && key !== undefined && !isRange) return withKey(store, topic, key)
  if (topic !== undefined && queue !== undefined) return store.queue(topic, queue, { from, to })
  return stored(store, { topic, from, to })
}

/** The archived messages queue by queue, then those of the log in its order. The range is one of commit log offsets. */
export async function* stored(store: MessageStore, { topic, from, to }: Scope): AsyncGenerator<MessageExt> {
  const logStart = (await store.stats()).commitLog.minOffset.toBigInt()
  const [first, end] = [from ?? 0n, to !== undefined && to < logStart ? to : logStart]
  for (const queue of first < end ? store.queues() : []) {
    if (topic !== undefined && queue.topic !== topic) continue
    for await (const message of store.queue(queue.topic, queue.queueId)) {
      const position = message.commitLogOffset.toBigInt()
      if (position >= end) break
      if (position >= first) yield message
    }
  }
  yield* store.log({ from: first > logStart ? from : undefined, to })
}

async function* withKey(store: MessageStore, topic: string, key: string): AsyncGenerator<MessageExt> {
  const { messages, hasMore } = store.query({ topic, key, maxCount: MOST_BY_KEY })
  yield* hasMore ? stored(store, { topic }) : messages
}

function body(bytes: Buffer, form: Exclude<Options['body'], 'none'>): unknown {
  if (form === 'hex' || form === 'base64') return bytes.toString(form)
  const text = bytes.toString()
  if (form === 'text') return text
  try {
    return parseJson(text)
  } catch {
    // A body that is not JSON is printed as text.
    return text
  }
}
