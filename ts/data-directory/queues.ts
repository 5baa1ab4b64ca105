/** What the files of the consume queues say about the log, before a store is opened. */
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

const UNIT_BYTES = 20
const SIZE_AT = 8
/** The size in the units that fill a file up to a queue's first message. */
const BLANK_SIZE = 0x7fff_ffff

/** Whether a queue points to a record. */
export function hasQueuedMessages(root: string): boolean {
  return entriesOf(join(root, 'consumequeue')).some(topic =>
    entriesOf(topic).some(queue => entriesOf(queue).some(path => /\d{20}$/.test(path) && hasUnit(path)))
  )
}

function entriesOf(directory: string): string[] {
  try {
    return readdirSync(directory).map(name => join(directory, name))
  } catch {
    // It is missing or a stray file, or else the store reports it.
    return []
  }
}

function hasUnit(path: string): boolean {
  const units = readFileSync(path)
  for (let at = 0; at + UNIT_BYTES <= units.length; at += UNIT_BYTES) {
    const size = units.readInt32BE(at + SIZE_AT)
    if (size !== BLANK_SIZE) return size > 0
  }
  return false
}
