import { counted, grouped, size } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { filesUnder } from '../../store/files.js'
import { openToRead } from './open.js'
import { table } from '../table.js'

/** `rocketmq-native store ls` */
export async function ls(terminal: Terminal, directory: string, options: { json?: boolean }): Promise<void> {
  terminal.exitOnOutputError()
  await using store = await openToRead(terminal, directory)
  const { queues } = await store.stats()
  const files = await filesUnder(directory)
  if (options.json === true) return terminal.print(JSON.stringify({ queues, files }))
  const queueRows = queues.map(({ topic, queueId, minOffset, maxOffset, depth }) => [
    topic,
    String(queueId),
    ...[minOffset, maxOffset, depth].map(value => grouped(value.toNumber()))
  ])
  for (const line of table(['topic', 'queue', 'min', 'max', 'messages'], queueRows)) terminal.print(line)
  terminal.print()
  const fileRows = files.map(({ path, bytes }) => [path, size(bytes)])
  for (const line of table(['file', 'size'], fileRows)) terminal.print(line)
  terminal.print()
  terminal.print(`${counted(queues.length, 'queue')}, ${counted(files.length, 'file')}`)
}
