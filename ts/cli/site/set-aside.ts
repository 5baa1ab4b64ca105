/** Saves the messages at the end of a stopped store's log, in the files that `messages import` reads. */
import { join } from 'node:path'
import { isSystemTopic } from '../../client/validators.js'
import { writePrivateFile } from '../../durable-files.js'
import { grouped } from '../../format.js'
import type { MessageExt } from '../../message/message-ext.js'
import { RETRY_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../message/topics.js'
import { jsonOf } from '../../message/message-json.js'
import { ProgressBar } from '../progress-bar.js'
import { stored } from '../store/cat.js'
import { openToRead } from '../store/open.js'
import { type Terminal, escapeControls } from '../terminal.js'

/** Characters of lines that wait in memory, for all files together. */
const BUFFERED = 16 * 1024 * 1024
const CHANGE_TOPIC = 'rmq_sys_CHANGE_LOG'
/** The topics in which messages wait. They get files of their own, because an import would deliver them at once. */
const WAITING = new Map([
  [SCHEDULE_TOPIC, 'delayed'],
  [TIMER_TOPIC, 'delayed'],
  ['RMQ_SYS_TRANS_HALF_TOPIC', 'prepared']
])

/** What was saved. */
export interface SetAside {
  readonly folder: string
  /** The number of messages by file name. */
  readonly files: ReadonlyMap<string, number>
  /** Records of the change log. */
  readonly changes: number
}

/** The files are on disk when this returns. */
export async function setAside(terminal: Terminal, root: string, position: number): Promise<SetAside> {
  const folder = join(root, 'set-aside', new Date().toISOString().replaceAll(/[:.]/g, '-'))
  const [files, unwritten] = [new Map<string, number>(), new Map<string, string>()]
  let [changes, read, buffered] = [0, 0, 0]
  const write = async (): Promise<void> => {
    for (const [name, lines] of unwritten) await writePrivateFile(join(folder, name), lines, 'a')
    unwritten.clear()
    buffered = 0
  }
  await using store = await openToRead(terminal, root)
  using bar = new ProgressBar(terminal.stderr, grouped)
  const hasTail = (await store.stats()).commitLog.maxOffset.gt(position)
  async function* tail(): AsyncGenerator<MessageExt, void, void> {
    for await (const message of hasTail ? stored(store, { from: BigInt(position) }) : []) {
      if (++read % 10_000 === 0) bar.update(read, undefined)
      yield message
    }
  }
  const waiting = await idsOfWaiting(tail())
  for await (const message of tail()) {
    if (message.topic === CHANGE_TOPIC) changes++
    const name = fileOf(message)
    if (name === undefined || (WAITING.has(message.topic) && !waiting.delete(message.msgId))) continue
    const line = `${escapeControls(JSON.stringify(jsonOf(message)))}\n`
    files.set(name, (files.get(name) ?? 0) + 1)
    unwritten.set(name, (unwritten.get(name) ?? '') + line)
    if ((buffered += line.length) > BUFFERED) await write()
  }
  await write()
  return { folder, files, changes }
}

/** The messages that still wait at the end. The broker stores them again while they wait, and once more when it delivers them. */
async function idsOfWaiting(messages: AsyncIterable<MessageExt>): Promise<Set<string>> {
  const ids = new Set<string>()
  for await (const message of messages) {
    if (fileOf(message) === undefined) continue
    if (!WAITING.has(message.topic)) ids.delete(message.msgId)
    else if (!(Number(message.properties.get('TRANSACTION_CHECK_TIMES')) > 0)) ids.add(message.msgId)
  }
  return ids
}

/** `undefined` for the broker's own records, and for retries, whose originals are delivered again. */
function fileOf({ topic: own, properties }: MessageExt): string | undefined {
  const kind = WAITING.get(own)
  const topic = kind === undefined ? own : (properties.get('REAL_TOPIC') ?? own)
  if (isSystemTopic(topic) || topic.startsWith(RETRY_PREFIX)) return undefined
  return [topic.replaceAll('|', '%7C'), kind, 'jsonl'].filter(Boolean).join('.')
}
