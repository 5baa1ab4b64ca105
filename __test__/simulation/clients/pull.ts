import { setTimeout as sleep } from 'node:timers/promises'
import { LitePullConsumer, type MessageExt, MessageQueue } from '../../../ts/index.js'
import { TOPICS } from '../model/model.js'
import { type ConsumerClient, EXPRESSIONS } from './consumer-client.js'
import type { Member } from './member.js'

export function pullClient({ subscriber, options, listener, world, registry }: Member): ConsumerClient {
  const { kind, attempts, filter } = subscriber.spec
  const consumer = new LitePullConsumer({ ...options, autoCommit: kind !== 'manual' }, registry)
  const stop = new AbortController()
  const { signal } = stop
  let paused: MessageQueue[] = []
  for (const topic of TOPICS) {
    if (kind === 'assign') consumer.setSubExpressionForAssign(topic, EXPRESSIONS[filter])
    else consumer.subscribe(topic, EXPRESSIONS[filter])
  }

  async function handle(message: MessageExt): Promise<void> {
    if ((await listener.process([message], signal)) === 1) return
    for (;;) {
      try {
        return await consumer.sendMessageBack(message, message.reconsumeTimes + 1 < attempts ? 0 : -1, { signal })
      } catch (error) {
        options.onError(error as Error)
        await sleep(100, undefined, { signal })
      }
    }
  }

  function background(work: Promise<unknown>): void {
    work.catch((error: unknown) => signal.aborted || world.wait.fail(error))
  }

  async function consume(): Promise<void> {
    if (kind === 'poll') {
      for (;;) for (const message of await consumer.poll(1000, { signal })) await handle(message)
    } else if (kind === 'stream' || kind === 'manual') {
      const source = kind === 'stream' ? consumer.asReadable({ signal }) : consumer.messages({ signal, autoAck: false })
      for await (const message of source) background(handle(message).then(() => consumer.ack(message)))
    } else {
      for await (const message of consumer.messages({ signal })) await handle(message)
    }
  }

  async function followTopics(): Promise<void> {
    for (let assigned = ''; ; await sleep(50, undefined, { signal })) {
      const queues = [...world.model.topics.values()].flatMap(topic => topic.queues)
      if (queues.length === 0 || queues.join() === assigned) continue
      assigned = queues.join()
      consumer.assign(queues.map(({ topic, brokerName, id }) => new MessageQueue(topic, brokerName, id)))
    }
  }

  return {
    consumer,
    async start() {
      await consumer.start()
      if (kind === 'assign') background(followTopics())
      background(consume())
    },
    shutdown() {
      stop.abort()
      return consumer.shutdown()
    },
    pause() {
      consumer.pause((paused = consumer.assignment()))
      return paused
    },
    resume: () => consumer.resume(paused),
    ...(kind === 'manual' && { commit: () => consumer.commit() })
  }
}
