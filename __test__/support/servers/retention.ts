/** Small log files that go when a test says so, and reads of what is left. */
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Admin, Producer, SendResult } from '../../../ts/index.js'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS
const LOG_FILE_BYTES = 64 * 1024

export const SMALL_FILES = { mappedFileSizeCommitLog: LOG_FILE_BYTES, maxMessageSize: LOG_FILE_BYTES / 2 }
/** All but the last log file are deleted, from a minute after the start on. */
export const SHORT_LOG = {
  ...SMALL_FILES,
  commitLogMaxBytes: 1,
  cleanResourceInterval: 200,
  deleteCommitLogFilesInterval: 1
}

/** Creates a topic with one queue on each broker. */
export async function createTopic(admin: Admin, topic: string, retentionMs?: number): Promise<void> {
  await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, retentionMs: retentionMs ?? null })
}

/** Each message has its body as a key, a tag and the property `name`. */
export async function sendNamed(producer: Producer, topic: string, names: readonly string[]): Promise<SendResult[]> {
  const results = []
  for (const name of names) {
    results.push(await producer.send({ topic, body: name, keys: name, tags: name, properties: { name } }))
  }
  return results
}

/** Sends so much to the topic `Filler` that the log moves on to another file. */
export async function fillLogFile(producer: Producer): Promise<void> {
  for (let sent = 0; sent < 5; sent++) await producer.send({ topic: 'Filler', body: randomBytes(LOG_FILE_BYTES / 4) })
}

/** The names in a directory of a store, sorted. */
export function filesIn(...path: string[]): string[] {
  return readdirSync(join(...path)).toSorted()
}

export async function bodiesOf(admin: Admin, topic: string): Promise<string[]> {
  const bodies = []
  for await (const { body } of admin.messages.read(topic)) bodies.push(body.toString())
  return bodies
}
