/** The transport for NestJS on Apache's broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { EventPattern, MessagePattern, RpcException } from '@nestjs/microservices'
import { lastValueFrom, range, throwError } from 'rxjs'
import { Admin, NonRetryableError } from '../../ts/index.js'
import { RocketMQClient } from '../../ts/nestjs/nestjs.js'
import { LISTENER_FAILURE, allowInFile } from '../support/background-errors.js'
import { allOf, controller, createService } from '../support/clients/nest.js'
import { storedIn } from '../support/clients/stored.js'
import { until } from '../support/until.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

allowInFile(LISTENER_FAILURE, /^NonRetryableError: the message listener/)

describe("NestJS on Apache's broker", () => {
  const attempts: number[] = []
  const orders = controller([
    [MessagePattern({ nest: 'count' }), (count: number) => range(0, count)],
    [MessagePattern('nestOrder.price'), () => throwError(() => new RpcException('not for sale'))],
    [
      EventPattern('nestOrder.created'),
      (_data, context) => {
        attempts.push(context.getMessage().reconsumeTimes)
        throw attempts.length === 1 ? new Error('not now') : new NonRetryableError('the order is empty')
      }
    ]
  ])
  let nameServer: SharedServer
  let broker: SharedServer
  let service: Awaited<ReturnType<typeof createService>>
  let client: RocketMQClient
  let admin: Admin

  before(async () => {
    ;[nameServer, broker] = await sharedApache()
    const namesrvAddr = nameServer.address
    admin = new Admin({ namesrvAddr })
    await admin.start()
    for (const topic of ['nestOrder', '%7B%22nest%22%3A%22count%22%7D']) await admin.topics.create(topic)
    const options = { namesrvAddr, consumerGroup: 'nest_billing', retry: { attempts: 5, backoff: 1_000 } }
    service = await createService({ controllers: [orders] }, options)
    await service.app.listen()
    client = new RocketMQClient({ namesrvAddr, producerGroup: 'nest_shop', sendMsgTimeout: 10_000 })
  })

  after(async () => {
    await client?.close()
    for (const each of [service, admin, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  it('answers a request with all values in order, or with its error', async () => {
    assert.deepEqual(await allOf(client.send({ nest: 'count' }, 20)), await allOf(range(0, 20)))
    await assert.rejects(allOf(client.send('nestOrder.price', 'gold')), { message: 'not for sale' })
  })

  it('retries a failed event, until a NonRetryableError makes it a dead letter', async () => {
    await lastValueFrom(client.emit('nestOrder.created', { id: 1 }))
    const dead = await until('a dead letter', async () => (await storedIn(admin, '%DLQ%nest_billing'))[0])
    assert.deepEqual([dead.json(), dead.failure?.message, attempts], [{ id: 1 }, 'the order is empty', [0, 1]])
  })
})
