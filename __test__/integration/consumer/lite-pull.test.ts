/** A consumer that is asked for messages: whose queues it reads, from where, and what counts as consumed. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  ClientStateError,
  InvalidArgumentError,
  type MessageQueue,
  type Producer,
  type Server,
  type StoredOffset,
  startServer
} from '../../../ts/index.js'
import { NOT_FOUND, RECREATED_TOPIC, UNACKNOWLEDGED, allow } from '../../support/background-errors.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import {
  LONG_MS,
  newPullConsumer,
  poll,
  startPullConsumer,
  textsOf,
  topicWith,
  untilHeld
} from '../../support/clients/pulling.js'
import { deleteTopic } from '../../support/clients/topics.js'
import { until } from '../../support/until.js'

function portOf(address: string): number {
  return Number(address.split(':').at(-1))
}

describe('a pull consumer', () => {
  let server: Server
  let producer: Producer & AsyncDisposable
  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })

  it('gives all messages of its topics, a batch of one queue at a time, and then nothing', async () => {
    const topic = 'PollAll'
    await topicWith(producer, topic, 4, numbered('m', 100))
    await using consumer = await startPullConsumer(server, topic)
    const texts: string[] = []
    while (texts.length < 100) {
      const batch = await consumer.poll(LONG_MS)
      assert.ok(batch.length <= 10 && new Set(batch.map(message => message.queueId)).size === 1)
      texts.push(...textsOf(batch))
    }
    assert.deepEqual(texts.toSorted(), numbered('m', 100))
    assert.deepEqual(await consumer.poll(0), [])
  })

  it('waits for a message no longer than it is told, and gives one that comes meanwhile', async () => {
    const topic = 'PollWait'
    await topicWith(producer, topic, 1, [])
    await using consumer = await startPullConsumer(server, topic)
    assert.deepEqual(await consumer.poll(1), [])
    const polled = consumer.poll(LONG_MS)
    await producer.send({ topic, body: 'late' })
    assert.deepEqual(textsOf(await polled), ['late'])
    await assert.rejects(consumer.poll(-1), InvalidArgumentError)
    await assert.rejects(consumer.poll(LONG_MS, { signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
  })

  it('lets messages in while a loop polls without a timeout', async () => {
    const topic = 'PollBusy'
    await topicWith(producer, topic, 1, [])
    await using consumer = await startPullConsumer(server, topic)
    const sent = producer.send({ topic, body: 'late' })
    let texts: string[] = []
    const endMs = performance.now() + LONG_MS
    while (texts.length === 0 && performance.now() < endMs) texts = textsOf(await consumer.poll(0))
    await sent
    assert.deepEqual(texts, ['late'])
  })

  it('gives nothing to a poll whose signal has fired, although messages wait', async () => {
    const topic = 'PollAborted'
    await topicWith(producer, topic, 1, ['waits'])
    await using consumer = await startPullConsumer(server, topic)
    await untilHeld(consumer, 1)
    await assert.rejects(consumer.poll(LONG_MS, { signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
    assert.deepEqual(await poll(consumer, 1), ['waits'])
  })

  it('counts as consumed what a later poll acknowledged, and gives the rest to the next member', async () => {
    const topic = 'PollAgain'
    await topicWith(producer, topic, 1, numbered('m', 30))
    const reported: string[] = []
    {
      await using consumer = await startPullConsumer(server, topic, { onError: error => reported.push(error.message) })
      assert.deepEqual(await poll(consumer, 20), numbered('m', 20))
    }
    assert.match(
      reported.join(),
      /^not acknowledged, and will be redelivered: .* and 7 more; call ack\(\) or commit\(\)/
    )
    await using consumer = await startPullConsumer(server, topic)
    assert.deepEqual(await poll(consumer, 20), numbered('m', 20, 10))
  })

  it('commits what the last poll gave when it is told to', async () => {
    const topic = 'Commit'
    const [queue] = await topicWith(producer, topic, 1, numbered('m', 20))
    {
      await using consumer = await startPullConsumer(server, topic, { autoCommit: false })
      assert.equal((await consumer.committed(queue!)).toNumber(), 0)
      await poll(consumer, 10)
      await consumer.commit()
      await poll(consumer, 10)
      assert.equal((await consumer.committed(queue!)).toNumber(), 10)
    }
    await using consumer = await startPullConsumer(server, topic, { autoCommit: false })
    assert.equal((await consumer.committed(queue!)).toNumber(), 10)
    assert.deepEqual(await poll(consumer, 10), numbered('m', 10, 10))
    await consumer.commit(new Map([[queue!, 3]]))
    assert.equal((await consumer.committed(queue!)).toNumber(), 3)
  })

  it('commits before its first poll: where it was sent, and an offset that it is given', async () => {
    const topic = 'CommitEarly'
    const queues = await topicWith(producer, topic, 2, numbered('m', 10))
    await using consumer = newPullConsumer(server, topic, { autoCommit: false })
    await consumer.start()
    consumer.assign(queues)
    await consumer.commit(new Map([[queues[0]!, 3]]))
    await consumer.seekToEnd(queues[1]!)
    await consumer.commit([queues[1]!])
    await using other = newPullConsumer(server, topic)
    await other.start()
    assert.deepEqual((await Promise.all(queues.map(mq => other.committed(mq)))).map(Number), [3, 5])
  })

  it('reads the queues it is assigned and no others, and shares them with nobody', async () => {
    const topic = 'Assign'
    const [first, second] = await topicWith(producer, topic, 2, numbered('m', 20))
    const even = numbered('m', 20).filter((_, i) => i % 2 === 0)
    const odd = numbered('m', 20).filter((_, i) => i % 2 === 1)
    await using one = newPullConsumer(server, topic)
    one.assign([first!])
    await one.start()
    await using two = newPullConsumer(server, topic)
    await two.start()
    two.assign([first!])
    assert.deepEqual([await poll(one, 10), await poll(two, 10)], [even, even])
    two.assign([second!])
    assert.deepEqual(two.assignment(), [second])
    assert.deepEqual(await poll(two, 10), odd)
    assert.throws(() => one.subscribe(topic), ClientStateError)
    assert.throws(() => one.assign([]), InvalidArgumentError)
  })

  it('goes on from where it is sent: an offset, the beginning, the end, a time', async () => {
    const topic = 'Seek'
    const [queue] = await topicWith(producer, topic, 1, numbered('m', 5))
    await using consumer = newPullConsumer(server, topic)
    await consumer.start()
    assert.deepEqual(await consumer.fetchMessageQueues(topic), [queue])
    consumer.assign([queue!])
    await consumer.seek(queue!, 3)
    assert.deepEqual(await poll(consumer, 2), numbered('m', 2, 3))
    await consumer.seekToBegin(queue!)
    const all = await consumer.poll(LONG_MS)
    assert.deepEqual(textsOf(all), numbered('m', 5))
    await consumer.seek(queue!, new Date(all[0]!.storeTimestamp))
    assert.deepEqual(await poll(consumer, 5), numbered('m', 5))
    assert.equal((await consumer.offsetForTimestamp(queue!, 0)).toNumber(), 0)
    await consumer.seekToEnd(queue!)
    await producer.send({ topic, body: 'new' })
    assert.deepEqual(textsOf(await consumer.poll(LONG_MS)), ['new'])
    await assert.rejects(consumer.seek(queue!, 7), /offset 7 is not in .*, which goes from 0 to 6/)
  })

  it('knows its share when it has started, so that a program can seek at once', async () => {
    const topic = 'SeekAtStart'
    const queues = await topicWith(producer, topic, 2, numbered('m', 4))
    await using consumer = await startPullConsumer(server, topic)
    assert.deepEqual(consumer.assignment(), queues)
    for (const queue of queues) await consumer.seek(queue, 1)
    assert.deepEqual((await poll(consumer, 2)).toSorted(), numbered('m', 2, 2))
    assert.throws(() => consumer.pause(queues[0] as never), /must be a list such as \[queue\]/)
  })

  it('gives nothing of a queue that is paused, and all of it when it is resumed', async () => {
    const topic = 'Pause'
    const [first, second] = await topicWith(producer, topic, 2, numbered('m', 20))
    await using consumer = await startPullConsumer(server, topic)
    await until('both queues are read', () => consumer.assignment().length === 2)
    consumer.pause([first!])
    const odd = numbered('m', 20).filter((_, i) => i % 2 === 1)
    assert.deepEqual(await poll(consumer, 10), odd)
    await producer.send({ topic, body: 'paused' }, first!)
    await producer.send({ topic, body: 'read' }, second!)
    assert.deepEqual(await poll(consumer, 1), ['read'])
    assert.deepEqual(await consumer.poll(0), [])
    consumer.resume([first!])
    const even = numbered('m', 20).filter((_, i) => i % 2 === 0)
    assert.deepEqual(await poll(consumer, 11), [...even, 'paused'])
  })

  it('reads the other queues when a paused one holds more than pullThresholdForAll', async () => {
    const topic = 'PausedFull'
    const [first, second] = await topicWith(producer, topic, 2, numbered('m', 60))
    await using consumer = newPullConsumer(server, topic, { pullThresholdForAll: 5 })
    consumer.assign([first!])
    await consumer.start()
    await untilHeld(consumer, 10)
    consumer.pause([first!])
    consumer.assign([first!, second!])
    assert.equal((await consumer.poll(LONG_MS))[0]?.queueId, second!.queueId)
  })

  it('reads a queue again that was paused, went to another member, and came back', async () => {
    const topic = 'PausedAway'
    const queues = await topicWith(producer, topic, 2, [])
    await using consumer = await startPullConsumer(server, topic)
    await until('both queues are read', () => consumer.assignment().length === 2)
    consumer.pause(consumer.assignment())
    {
      await using other = await startPullConsumer(server, topic)
      await until('one has gone', () => consumer.assignment().length === 1 && other.assignment().length === 1)
      consumer.resume(consumer.assignment())
    }
    await until('it is back', () => consumer.assignment().length === 2)
    for (const [i, queue] of queues.entries()) await producer.send({ topic, body: `to ${i}` }, queue)
    assert.deepEqual((await poll(consumer, 2)).toSorted(), ['to 0', 'to 1'])
  })

  it('tells that a topic has more queues than before', async () => {
    const topic = 'Grown'
    await topicWith(producer, topic, 2, [])
    await using consumer = newPullConsumer(server, topic, { topicMetadataCheckIntervalMillis: 10 })
    const told: number[] = []
    await consumer.registerTopicMessageQueueChangeListener(topic, (_, queues) => void told.push(queues.length))
    await consumer.start()
    await producer.createTopic('TBW102', topic, 4)
    await until('it is told', () => told.length > 0, { everyMs: 5 })
    assert.deepEqual(told, [4])
    assert.deepEqual(await consumer.fetchMessageQueues(topic), await producer.fetchPublishMessageQueues(topic))
  })

  it('tells which queues are its share, and keeps its offsets where the program wants them', async () => {
    const topic = 'OwnOffsets'
    const queues = await topicWith(producer, topic, 2, numbered('m', 20))
    const offsets = new Map<string, number>()
    const shares: string[] = []
    const options = {
      messageQueueListener: (name: string, all: readonly MessageQueue[], share: readonly MessageQueue[]): void => {
        if (name === topic) shares.push(`${share.length} of ${all.length}`)
      },
      offsetStore: {
        readOffset: ({ key }: MessageQueue) => offsets.get(key),
        persist: (stored: readonly StoredOffset[]): void => {
          for (const { messageQueue, offset } of stored) offsets.set(messageQueue.key, offset.toNumber())
        }
      }
    }
    const consumer = await startPullConsumer(server, topic, options)
    await poll(consumer, 20)
    await consumer.commit()
    await consumer.shutdown()
    assert.deepEqual(shares, ['2 of 2'])
    assert.deepEqual(
      queues.map(({ key }) => offsets.get(key)),
      [10, 10]
    )
    offsets.set(queues[0]!.key, 9)
    await using next = await startPullConsumer(server, topic, options)
    assert.deepEqual(await poll(next, 1), ['m0018'])
  })

  it('tells how far behind each queue is, and which one rests', async () => {
    const topic = 'PullHealth'
    const [first] = await topicWith(producer, topic, 2, numbered('m', 4))
    await using consumer = newPullConsumer(server, topic)
    assert.deepEqual([(await consumer.health()).healthy, (await consumer.health()).state], [false, 'CREATE_JUST'])
    consumer.subscribe(topic)
    await consumer.start()
    await poll(consumer, 4)
    consumer.pause([first!])
    const { healthy, lag, queues } = await consumer.health()
    assert.deepEqual([healthy, lag], [true, 2])
    assert.deepEqual(
      queues.filter(({ messageQueue }) => messageQueue.topic === topic).map(queue => [queue.lag, queue.heldUpBy]),
      [
        [0, 'suspended'],
        [2, undefined]
      ]
    )
  })

  it('reads on at once in a topic that was deleted and made again', async () => {
    const topic = 'MadeAgain'
    await topicWith(producer, topic, 1, numbered('m', 5))
    // A broker that does not answer the pull that waits would let the test fail.
    const pulls = { brokerSuspendMaxTimeMillis: 120_000, consumerTimeoutMillisWhenSuspend: 120_000 }
    await using consumer = await startPullConsumer(server, topic, {
      ...pulls,
      onError: allow(UNACKNOWLEDGED, NOT_FOUND, RECREATED_TOPIC)
    })
    await poll(consumer, 5)
    const [brokerPort, nameServerPort] = [server.brokerAddress, server.nameServerAddress].map(portOf)
    await deleteTopic(brokerPort!, nameServerPort!, topic)
    await topicWith(producer, topic, 1, numbered('new', 2))
    assert.deepEqual(await poll(consumer, 2), numbered('new', 2))
  })

  it('gives nothing more to a poll that waits when it shuts down', async () => {
    const topic = 'PollEnd'
    await topicWith(producer, topic, 1, [])
    const consumer = await startPullConsumer(server, topic)
    const polled = consumer.poll(LONG_MS)
    await consumer.shutdown()
    assert.deepEqual(await polled, [])
    await assert.rejects(consumer.poll(), ClientStateError)
  })
})
