/** A handler for each tag, and a schema for each subscription. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import type { MessageExt, Server, TypedMessage } from '../../../ts/index.js'
import { Admin, PushConsumer, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, UNREADABLE_BODY, allow } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

const Resize = z.object({ width: z.coerce.number() })
const Refund = z.object({ cents: z.number().default(5) })

describe('handlers by tag, and schemas of subscriptions', () => {
  let server: Server
  before(async () => void (server = await startServer({ config: { messageDelayLevel: '1s 1s 1s 1s' } })))
  after(() => server.shutdown())

  for (const kind of ['PULL', 'POP', 'orderly'] as const) {
    it(`get their own messages and retries, and what a schema rejects is a dead letter: ${kind}`, async () => {
      const [jobs, refunds] = [`Jobs-${kind}`, `Refunds-${kind}`]
      await using producer = await startProducer(server)
      await producer.sendBatch([
        { topic: jobs, tags: 'email', body: 'no JSON' },
        { topic: jobs, tags: 'resize', body: '{"width":"7"}' },
        { topic: jobs, tags: 'resize', body: '{"width":"wide"}' },
        { topic: jobs, tags: 'other', body: 'not subscribed' }
      ])
      await producer.send({ topic: refunds, body: '{}' })
      await using consumer = new PushConsumer({
        namesrvAddr: server.nameServerAddress,
        consumerGroup: kind,
        consumeMode: kind === 'POP' ? 'POP' : 'PULL',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        retry: { backoff: 100 },
        onError: allow(LISTENER_FAILURE, UNREADABLE_BODY)
      })
      const seen: string[] = []
      const handlers = {
        email: (message: MessageExt) => void seen.push(`email ${message.body.toString()}`),
        resize: {
          schema: Resize,
          handler({ value, reconsumeTimes }: TypedMessage<{ width: number }>) {
            if (reconsumeTimes === 0) throw new Error('the first attempt fails')
            seen.push(`resize ${value.width + 1}`)
          }
        }
      }
      const refund = {
        schema: Refund,
        handler: ({ value }: TypedMessage<{ cents: number }>) => seen.push(`refund ${value.cents}`)
      }
      if (kind === 'orderly') {
        consumer.subscribe(jobs, handlers, { orderly: true })
        consumer.subscribe(refunds, '*', refund, { orderly: true })
      } else {
        consumer.subscribe(jobs, handlers)
        consumer.subscribe(refunds, '*', refund)
      }
      await consumer.start()
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await until('all are handled', () => seen.length === 3)
      await until('one is a dead letter', async () => (await admin.messages.countDeadLetters(kind)) === 1)
      assert.deepEqual(seen.sort(), ['email no JSON', 'refund 5', 'resize 8'])
    })
  }
})
