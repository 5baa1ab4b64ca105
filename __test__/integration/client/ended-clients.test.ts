/** What was shut down is not kept by anything, and so goes from memory. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { describe, it } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Server, ServerOptions } from '../../../ts/index.js'
import { MessageStore, Producer, PushConsumer, TransactionProducer, startServer } from '../../../ts/index.js'
import { startPullConsumer } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'
import { onLinux } from '../helpers/held-files.js'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

/**
 * Lives a life with a function that whatever belongs to the client holds on to, and waits until nothing does. (What an async
 * function has in its variables is held until it returns, hence the two of them.)
 */
async function isForgotten(life: (listener: () => void) => Promise<unknown>): Promise<void> {
  const seen = await live(life)
  const gone = (): boolean => {
    collectGarbage()
    return seen.deref() === undefined
  }
  await until('nothing is held any more', gone, { timeoutMs: 20_000, everyMs: 10 })
}

async function live(life: (listener: () => void) => Promise<unknown>): Promise<WeakRef<object>> {
  // As most of them do it knows what it listens to.
  const known: unknown[] = []
  const listener = (): void => void known.length
  known.push(await life(listener))
  return new WeakRef(listener)
}

describe('nothing outlives', () => {
  const lives: [string, (nameServer: string, onError: () => void) => Promise<unknown>][] = [
    [
      'a producer that has sent',
      async (namesrvAddr, onError) => {
        await using producer = new Producer({ namesrvAddr, producerGroup: 'ended', onError })
        await producer.start()
        await producer.send({ topic: 'Ended', body: 'x' })
        return producer
      }
    ],
    [
      'a producer that was shut down while sends were under way',
      async (namesrvAddr, onError) => {
        const producer = new Producer({ namesrvAddr, producerGroup: 'hasty', onError, autoBatch: true })
        await producer.start()
        const sends = Array.from({ length: 100 }, () => producer.send({ topic: 'Ended', body: 'x' }))
        await producer.shutdown({ signal: AbortSignal.abort() })
        return [producer, await Promise.allSettled(sends)]
      }
    ],
    [
      'a producer whose start failed',
      async (_, onError) => {
        const producer = new Producer({ namesrvAddr: noIdea, producerGroup: 'failed', onError })
        await producer.start().catch(() => undefined)
        return producer
      }
    ],
    [
      'a request without a reply',
      async (namesrvAddr, onError) => {
        await using producer = new Producer({ namesrvAddr, producerGroup: 'asking', onError, enableTrace: true })
        await producer.start()
        await producer.request({ topic: 'Ended', body: 'x' }, 1).catch(() => undefined)
        return producer
      }
    ],
    [
      'a transaction',
      async (namesrvAddr, onError) => {
        const transactionListener = { checkLocalTransaction: () => 'UNKNOW' as const }
        await using producer = new TransactionProducer({
          namesrvAddr,
          producerGroup: 'tx',
          transactionListener,
          onError
        })
        await producer.start()
        await producer
          .sendMessageInTransaction({ topic: 'Ended', body: 'x' }, () => 'COMMIT_MESSAGE')
          .catch(() => undefined)
        return producer
      }
    ],
    [
      'a consumer',
      async (namesrvAddr, onError) => {
        const received: string[] = []
        await using consumer = new PushConsumer({
          namesrvAddr,
          consumerGroup: 'ended',
          consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
          onError
        })
        consumer.subscribe('Ended')
        consumer.registerMessageListener(messages => void received.push(...messages.map(message => message.msgId)))
        await consumer.start()
        await until('a message', () => received.length > 0)
        return consumer
      }
    ]
  ]
  for (const [name, life] of lives) {
    it(name, async () => {
      await using server = await startServer()
      await using producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'before' })
      await producer.start()
      await producer.send({ topic: 'Ended', body: 'x' })
      await isForgotten(onError => life(server.nameServerAddress, onError))
    })
  }

  it('a server', async () => {
    await isForgotten(onEvent => serve({ onEvent }))
    await isForgotten(onRecovery => serve({ onRecovery }))
  })

  it('a message store', async () => {
    using directory = new TemporaryDirectory()
    await isForgotten(async onRecovery => {
      const store = await MessageStore.open({ directory: directory.path, onRecovery })
      await store.put({ topic: 'T', queueId: 0, body: 'x' })
      await store.close()
      return store
    })
  })

  it(
    'the last client and the last server, while the program keeps their objects: no thread and no file',
    onLinux,
    async () => {
      const before = openFiles()
      const server = await startServer()
      const producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'last' })
      await producer.start()
      await producer.send({ topic: 'Ended', body: 'x' })
      assert.notDeepEqual(threads(), [])
      await producer.shutdown()
      await server.shutdown()
      await until('they are gone', () => threads().length === 0 && openFiles() <= before)
      assert.deepEqual([producer.state, server.hasNameServer], ['SHUTDOWN_ALREADY', true])
    }
  )
})

/** The threads of clients and servers in this process, as Linux tells them. */
function threads(): string[] {
  const names = readdirSync('/proc/self/task').flatMap(id => {
    try {
      return [readFileSync(`/proc/self/task/${id}/comm`, 'utf8').trim()]
    } catch {
      // It has ended since the list was read.
      return []
    }
  })
  return names.filter(name => name.startsWith('rocketmq'))
}

function openFiles(): number {
  return readdirSync('/proc/self/fd').length
}

function noIdea(): never {
  throw new Error('no idea')
}

async function serve(options: ServerOptions): Promise<Server> {
  const server = await startServer(options)
  await server.shutdown()
  return server
}

describe('a poll that found no message', () => {
  it('leaves nothing in memory', async () => {
    await using server = await startServer()
    await using consumer = await startPullConsumer(server, 'Quiet')
    const heapAfter = async (polls: number): Promise<number> => {
      for (let i = 0; i < polls; i += 1_000) await Promise.all(Array.from({ length: 1_000 }, () => consumer.poll(2)))
      collectGarbage()
      return process.memoryUsage().heapUsed
    }
    const before = await heapAfter(5_000)
    await heapAfter(30_000)
    await until('a poll has left less than 100 bytes', async () => (await heapAfter(0)) - before < 3_000_000)
  })
})
