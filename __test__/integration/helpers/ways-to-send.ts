/** Every way in which a program sends messages. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import {
  type MessageExt,
  type Producer,
  type ProducerOptions,
  type ServerOptions,
  TransactionProducer,
  createReplyMessage
} from '../../../ts/index.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import type { LinkedServer } from '../../support/servers/linked-server.js'
import { tlsFixture } from '../../support/tls.js'

export interface TextMessage {
  readonly topic: string
  readonly body: string
  readonly orderingKey?: string
}

export interface Way {
  /** How many ordering keys the messages have; by default none. */
  readonly keys?: number
  /** By default they are too small to be compressed. */
  readonly bodies?: 'compressible' | 'huge'
  readonly producer?: Partial<ProducerOptions>
  readonly server?: ServerOptions
  /** Resolves with the messages that have failed, if this way allows that. */
  send(producer: Producer, messages: TextMessage[], server: LinkedServer): Promise<TextMessage[] | void>
}

const IN_FLIGHT = 64
const STREAMS = 20
/** The timeout of a single send is a deadline, which a busy machine must not reach. */
const PATIENT = { sendMsgTimeout: LONG_MS }
const TLS_FILES = { cert: tlsFixture('server.pem'), key: tlsFixture('server.key') }

/** Calls `send` in the order of the messages, with many calls in flight. */
async function each(messages: TextMessage[], send: (message: TextMessage) => Promise<unknown>): Promise<void> {
  const remaining = messages.values()
  const sendRemaining = async (): Promise<void> => {
    for (const message of remaining) await send(message)
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, sendRemaining))
}

/** Each part gets the messages of one key, if there are as many keys as parts. */
function split(messages: TextMessage[], parts: number): TextMessage[][] {
  return Array.from({ length: parts }, (_, part) => messages.filter((_message, at) => at % parts === part))
}

const commit = () => 'COMMIT_MESSAGE' as const
const singly: Way['send'] = (producer, messages) => each(messages, message => producer.send(message))
const stream: Way['send'] = (producer, messages) => pipeline(messages, producer.asWritable())
const sendBatch: Way['send'] = async (producer, messages) => void (await producer.sendBatch(messages))

function concurrently(send: Way['send']): Way['send'] {
  return async (producer, messages, server) => {
    await Promise.all(split(messages, STREAMS).map(part => send(producer, part, server)))
  }
}

/** These have the default timeout, and also finish on a link that breaks connections. */
export const BULK_WAYS = {
  'a stream': { send: stream },
  'a stream with keys': { keys: 5, send: stream },
  'a stream with autoBatch': { keys: 5, producer: { autoBatch: true }, send: stream },
  'a stream in a namespace': { keys: 5, producer: { namespace: 'shop' }, send: stream },
  'a stream of compressed bodies': { keys: 5, bodies: 'compressible', send: stream },
  'a stream over TLS': {
    keys: 5,
    server: { tls: { ...TLS_FILES, mode: 'permissive' } },
    producer: { tls: { ca: tlsFixture('ca.pem') } },
    send: stream
  },
  'a stream through a tunnel': { keys: 5, server: { allowTunnels: true }, producer: { tunnel: true }, send: stream },
  'a stream with wireCompression': {
    keys: 5,
    bodies: 'compressible',
    server: { config: { wireCompression: true } },
    producer: { wireCompression: true, compressMsgBodyOverHowmuch: 1_000_000 },
    send: stream
  },
  '20 streams': { keys: STREAMS, send: concurrently(stream) },
  'sendBatch()': { send: sendBatch },
  'sendBatch() with keys': { keys: 5, send: sendBatch },
  '20 calls of sendBatch()': { keys: STREAMS, send: concurrently(sendBatch) },
  'an import': {
    keys: 5,
    async send(_producer, messages, { nameServerAddress }) {
      await using command = cli('messages', 'import', '-t', messages[0]!.topic, '-n', nameServerAddress)
      command.stdin.end(messages.map(({ body, orderingKey }) => JSON.stringify({ body, orderingKey })).join('\n'))
      assert.equal(await command.exited(), 0, command.stderr)
    }
  }
} satisfies Record<string, Way>

/** None of these may fail on a link that carries bytes. */
export const WAYS: Record<string, Way> = {
  ...BULK_WAYS,
  'a stream with a body that outlasts the timeout': { bodies: 'huge', send: stream },
  'single sends': { producer: PATIENT, send: singly },
  'single sends with keys': { keys: 5, producer: PATIENT, send: singly },
  'single sends of compressed bodies': { keys: 5, bodies: 'compressible', producer: PATIENT, send: singly },
  'single sends with autoBatch': { keys: 5, producer: { ...PATIENT, autoBatch: true }, send: singly },
  'lists by send()': {
    producer: PATIENT,
    send: concurrently(async (producer, messages) => void (await producer.send(messages)))
  },
  'one-way sends and a shutdown': {
    async send(producer, messages) {
      for (const message of messages) await producer.sendOneway(message)
      await producer.shutdown()
    }
  },
  timers: {
    producer: PATIENT,
    send: (producer, messages) => each(messages, message => producer.send({ ...message, delayMs: 1_000 }))
  },
  transactions: {
    async send(_producer, messages, { nameServerAddress }) {
      await using producer = new TransactionProducer({
        ...PATIENT,
        namesrvAddr: nameServerAddress,
        producerGroup: 'transactions',
        transactionListener: { checkLocalTransaction: commit }
      })
      await producer.start()
      await each(messages, message => producer.sendMessageInTransaction(message, commit))
    }
  },
  requests: {
    async send(producer, messages, { direct }) {
      await using replier = await startProducer(direct, PATIENT)
      const listener = async (requests: readonly MessageExt[]): Promise<void> => {
        for (const request of requests) await replier.send(createReplyMessage(request, request.body))
      }
      await using _ = await TestConsumer.start(direct, { topic: messages[0]!.topic, listener })
      await each(messages, async message => {
        const reply = await producer.request(message, { timeoutMs: LONG_MS })
        assert.equal(reply.body.toString(), message.body)
      })
    }
  }
}

function despiteFailures(send: (producer: Producer, message: TextMessage) => Promise<unknown>): Way['send'] {
  return async (producer, messages) => {
    const failed: TextMessage[] = []
    await each(messages, message => send(producer, message).catch(() => failed.push(message)))
    return failed
  }
}

const singlyDespiteFailures = despiteFailures((producer, message) => producer.send(message))

/** These go on after a send that has failed. */
export const FALLIBLE_WAYS = {
  'single sends with keys': { keys: 2, send: singlyDespiteFailures },
  // No retry makes a late attempt a duplicate, so only its number keeps it from being stored.
  'single sends without retries': { keys: 2, producer: { retryTimesWhenSendFailed: 0 }, send: singlyDespiteFailures },
  'single sends with keys and ids': {
    keys: 2,
    send: despiteFailures((producer, message) =>
      producer.send({ ...message, deduplicationId: `id-${Number.parseInt(message.body)}` })
    )
  },
  'single sends through a tunnel': { ...BULK_WAYS['a stream through a tunnel'], send: singlyDespiteFailures }
} satisfies Record<string, Way>
