/** Two versions of a NestJS service run side by side, and one of them has a handler that the other lacks. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EventPattern, MessagePattern } from '@nestjs/microservices'
import { lastValueFrom } from 'rxjs'
import { encodeFrame } from '../../../ts/native.js'
import { RocketMQClient, type RocketMQServerOptions } from '../../../ts/nestjs/nestjs.js'
import { allow } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { type Method, controller, createService } from '../../support/clients/nest.js'
import { range } from '../../support/fakes/records.js'
import { frameReader } from '../../support/frames.js'
import { setUp } from '../../support/servers/group-setup.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'

const IDS = range(0, 12)
let scenes = 0

const echo = (id: number) => id
/** Each queue gets both kinds in alternation, so that each instance has to wait for the other. */
const patternOf = (id: number) => (id % 3 === 0 ? 'order.paid' : 'order.settled')

/** The instances start in the order of `versions`, and the first has the lowest client id. */
async function sideBySide(versions: readonly (readonly Method[])[], options: Partial<RocketMQServerOptions>) {
  const scene = scenes++
  const site = await setUp([])
  await site.admin.apply({ topics: { order: { queues: 4 } } })
  const namesrvAddr = site.server.nameServerAddress
  const services: Awaited<ReturnType<typeof createService>>[] = []
  for (const [at, methods] of versions.entries()) {
    const own = { namesrvAddr, consumerGroup: 'billing', instanceName: `scene-${scene}-${at}`, ...options }
    services.push(await createService({ controllers: [controller(methods)] }, own))
    await services[at]!.app.listen()
  }
  const client = new RocketMQClient({ namesrvAddr, producerGroup: 'shop', onError: allow() })
  return {
    client,
    async [Symbol.asyncDispose]() {
      await Promise.all(services.map(({ app }) => app.close()))
      await client.close()
      await site[Symbol.asyncDispose]()
    }
  }
}

describe('the instance that has a handler', { concurrency: true }, () => {
  for (const consumeMode of ['PULL', 'POP'] as const) {
    for (const change of ['added', 'removed'] as const) {
      const inOrder = (common: Method, further: Method) =>
        change === 'added' ? [[common], [common, further]] : [[common, further], [common]]

      it(`gets every event, if the handler is ${change}, with ${consumeMode}`, async () => {
        const handled: number[] = []
        const handle = (id: number) => void handled.push(id)
        const versions = inOrder([EventPattern('order.paid'), handle], [EventPattern('order.refunded'), handle])
        await using scene = await sideBySide(versions, { consumeMode })
        for (const id of IDS) await lastValueFrom(scene.client.emit(id % 3 ? 'order.refunded' : 'order.paid', id))
        await until('all are handled', () => handled.length === IDS.length)
        assert.deepEqual(new Set(handled), new Set(IDS))
      })

      it(`answers every request, if the handler is ${change}, with ${consumeMode}`, async () => {
        const versions = inOrder([MessagePattern('order.get'), echo], [MessagePattern('order.list'), echo])
        await using scene = await sideBySide(versions, { consumeMode })
        assert.deepEqual(await Promise.all(IDS.map(id => lastValueFrom(scene.client.send('order.list', id)))), IDS)
      })
    }
  }

  it('gets every event with POP, if each version has a handler of its own', async () => {
    const handled: number[] = []
    const handle = (id: number) => void handled.push(id)
    const versions: Method[][] = [[[EventPattern('order.paid'), handle]], [[EventPattern('order.settled'), handle]]]
    await using scene = await sideBySide(versions, { consumeMode: 'POP' })
    await Promise.all(IDS.map(id => lastValueFrom(scene.client.emit(patternOf(id), id))))
    await until('all are handled', () => handled.length === IDS.length, { timeoutMs: 10_000 })
  })
})

describe('an instance that skips events with POP', () => {
  for (const isOwnBroker of [true, false]) {
    it(isOwnBroker ? 'is silent on our broker' : 'names each pattern once on any other', async () => {
      await using server = await startBehindLink({})
      server.onBrokerConnection(({ down }) => {
        if (isOwnBroker) return
        down.onBytes = frameReader(({ extFields: { checksHandles: _ours, ...extFields }, ...frame }) =>
          down.pass(encodeFrame({ ...frame, extFields }))
        )
      })
      await using producer = await startProducer(server.direct)
      await producer.send(['lost', 'lost', 'paid'].map(tags => ({ topic: 'order', tags, body: '1' })))
      let isPaid = false
      const controllers = [controller([[EventPattern('order.paid'), () => (isPaid = true)]])]
      const options = { namesrvAddr: server.nameServerAddress, consumerGroup: 'billing', consumeMode: 'POP' } as const
      await using service = await createService({ controllers }, options)
      await service.app.listen()
      await until('the last one has arrived', () => isPaid)
      const patterns = service.warnings.map(text => /^skips every message (\S+),/.exec(text)?.[1])
      assert.deepEqual(patterns, isOwnBroker ? [] : ['order.lost'])
    })
  }
})
