/** Our `MessageStore` as a load; StoreProcess.java is the same for Apache's. Arguments: DIRECTORY. */
import { setTimeout as pause } from 'node:timers/promises'
import { type MessageExt, MessageStore, type StoreMessage } from '../../ts/index.js'
import { keyOf, propertiesOf, tagOf } from '../e2e/real/messages.js'
import { serveRequests } from '../e2e/serve-requests.js'

/** It ends after `count` messages or after `seconds`, whichever comes first. */
export interface Append {
  readonly topic: string
  /** The name of the bodies. */
  readonly bodies: string
  readonly batch: number
  readonly count: number
  readonly seconds: number
}

/** The topic must have the first `count` messages that the process appended. */
export interface Read {
  readonly topic: string
  readonly count: number
  readonly seconds: number
}

type Request =
  | { readonly op: 'open' }
  | { readonly op: 'keepBodies'; readonly name: string; readonly texts: readonly string[] }
  | ({ readonly op: 'append' } & Append)
  | ({ readonly op: 'read' | 'readFields' | 'lookUp' } & Read)
  | { readonly op: 'count'; readonly topic: string }

const QUEUES = 4
const READ_BATCH = 32
/** A prime, so that lookups visit all keys, in an order unlike that of the log. */
const KEY_STRIDE = 7_919

let store: MessageStore
let appended = 0
const bodiesByName = new Map<string, Buffer[]>()

/** Resolves with the number of messages, once the index has the last one. */
async function append({ topic, bodies, batch, count, seconds }: Append): Promise<number> {
  const pool = bodiesByName.get(bodies)!
  const first = appended
  const end = performance.now() + seconds * 1_000
  const next = (queueId: number): StoreMessage => {
    const n = appended++
    return { topic, queueId, body: pool[n % pool.length]!, tags: tagOf(n), keys: keyOf(n), properties: propertiesOf(n) }
  }
  for (let call = 0; call * batch < count && performance.now() < end; call++) {
    const queueId = call % QUEUES
    if (batch === 1) {
      await store.put(next(queueId))
      continue
    }
    const messages = []
    while (messages.length < batch) messages.push(next(queueId))
    await store.putBatch(messages)
  }
  while (store.query({ topic, key: keyOf(appended - 1) }).messages.length === 0) await pause(1)
  return appended - first
}

const hasBody = (message: MessageExt): boolean => message.body.length > 0

function hasFields(message: MessageExt): boolean {
  return hasBody(message) && Boolean(message.msgId && message.tags && message.keys && message.getUserProperty('tenant'))
}

function read({ topic, count, seconds }: Read, isWhole: (message: MessageExt) => boolean): number {
  const end = performance.now() + seconds * 1_000
  const batchesOfQueue = Math.floor(count / QUEUES / READ_BATCH)
  let messages = 0
  for (let call = 0; performance.now() < end; call++) {
    const offset = (Math.floor(call / QUEUES) % batchesOfQueue) * READ_BATCH
    for (const message of store.get({ topic, queueId: call % QUEUES, offset, maxCount: READ_BATCH }).messages) {
      if (!isWhole(message)) throw new Error(`${message.toString()} is incomplete`)
      messages++
    }
  }
  return messages
}

function lookUp({ topic, count, seconds }: Read): number {
  const end = performance.now() + seconds * 1_000
  let lookups = 0
  for (; performance.now() < end; lookups++) {
    const key = keyOf((lookups * KEY_STRIDE) % count)
    const [message] = store.query({ topic, key }).messages
    if (!message?.body.length) throw new Error(`${key} was not found`)
  }
  return lookups
}

function countOf(topic: string): number {
  let count = 0
  for (let queueId = 0; queueId < QUEUES; queueId++) count += store.maxOffset(topic, queueId).toNumber()
  return count
}

async function perform(request: Request): Promise<number> {
  switch (request.op) {
    case 'open':
      store = await MessageStore.open({ directory: process.argv[2]! })
      return 0
    case 'keepBodies':
      bodiesByName.set(
        request.name,
        request.texts.map(text => Buffer.from(text))
      )
      return 0
    case 'append':
      return append(request)
    case 'read':
      return read(request, hasBody)
    case 'readFields':
      return read(request, hasFields)
    case 'lookUp':
      return lookUp(request)
    case 'count':
      return countOf(request.topic)
  }
}

void serveRequests(async (request: Request) => {
  const start = performance.now()
  const count = await perform(request)
  return { count, seconds: (performance.now() - start) / 1_000 }
}).then(() => process.exit(0))
