/** Directories with topic names that a store reads, but does not write. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MessageStore, type StoreMessage } from '../../../ts/index.js'

/** Makes a store with one message. Its topic is written into the log afterwards, so the next open rebuilds the rest. */
export async function storeWithOddTopic(directory: string, message: StoreMessage): Promise<void> {
  const placeholder = 'Q'.repeat(Buffer.byteLength(message.topic))
  {
    await using store = await MessageStore.open({ directory, commitLogFileBytes: 4_096 })
    await store.put({ ...message, topic: placeholder })
  }
  const file = join(directory, 'commitlog', '0'.repeat(20))
  const log = readFileSync(file)
  log.write(message.topic, log.lastIndexOf(placeholder))
  writeFileSync(file, log)
  for (const name of ['consumequeue', 'index', 'checksums', 'config'])
    rmSync(join(directory, name), { recursive: true })
}
