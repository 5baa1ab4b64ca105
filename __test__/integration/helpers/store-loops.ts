/** Reads the loops of a message store. */
import { until } from '../../support/until.js'

export const SMALL_STORE_FILES = { commitLogFileBytes: 16 * 1024, consumeQueueFileBytes: 2_000 }

type Messages = AsyncIterable<{ body: Buffer }> | Iterable<{ body: Buffer }>

export function bodies(messages: Messages): Promise<string[]> {
  return Array.fromAsync(messages, ({ body }) => body.toString())
}

/** Runs a loop in the background. If it fails, so does the test. */
export function collect(messages: Messages) {
  const found: string[] = []
  const ended = (async () => {
    for await (const { body } of messages) found.push(body.toString())
  })()
  const untilCount = (count: number) => until(`${count} messages are read`, () => found.length >= count, { everyMs: 2 })
  return { bodies: found, ended, untilCount }
}
