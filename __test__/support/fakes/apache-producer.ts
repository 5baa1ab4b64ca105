/** A producer whose fake broker responds as Apache's 5.x does. */
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { FakeRemoting, registryOf, settle } from './fake-remoting.js'
import { bodiesOf, stored } from './lists.js'

/** It has sent nothing yet. The broker stores every request, until the test replaces `remoting.onSend`. */
export async function newProducer(options: Partial<ProducerOptions> = {}, brokers: Record<string, number> = { a: 1 }) {
  const remoting = new FakeRemoting()
  remoting.route({ T: brokers })
  remoting.onSend = send => stored(send)
  const producer = new Producer(
    { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', ...options },
    registryOf(remoting)
  )
  await producer.start()
  return {
    remoting,
    producer,
    /** From now on the test responds to the requests. */
    hold: (): void => void (remoting.onSend = () => undefined),
    /** The bodies of each request so far. */
    async requests(): Promise<string[][]> {
      await settle()
      return remoting.sends.map(bodiesOf)
    }
  }
}

/** Each broker has stored a message of it, which `remoting.sends` no longer lists. */
export async function warmProducer(options: Partial<ProducerOptions> = {}, brokers: Record<string, number> = { a: 1 }) {
  const started = await newProducer(options, brokers)
  for (const mq of await started.producer.fetchPublishMessageQueues('T')) {
    await started.producer.send({ topic: 'T', body: 'first' }, mq)
  }
  await settle()
  started.remoting.sends.length = 0
  return started
}
