/** Requests of NestJS: replies, errors, streams, and what runs around a handler. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Inject, ParseIntPipe, UseFilters, UseGuards, UseInterceptors, UsePipes } from '@nestjs/common'
import { CONTEXT, EventPattern, MessagePattern, type RequestContext, RpcException, Server } from '@nestjs/microservices'
import { EMPTY, NEVER, Subject, concat, firstValueFrom, lastValueFrom, map, of, range, throwError, timeout } from 'rxjs'
import { PushConsumer, TimeoutError, createReplyMessage } from '../../../ts/index.js'
import { type RocketMQContext, RocketMQRecord } from '../../../ts/nestjs/nestjs.js'
import { type Method, allOf, controller, createService } from '../../support/clients/nest.js'
import { until } from '../../support/until.js'
import { nestScene } from '../helpers/nest-scene.js'

const INTERNAL = { status: 'error', message: 'Internal server error' }
const get = () => MessagePattern('order.get')
const errorOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => assert.fail('it has succeeded'),
    error => error
  )
const throwing = (error: unknown) => (): never => {
  throw error
}

describe('a request of NestJS', () => {
  it('gets the value, the values of an Observable in order, or none', async () => {
    const results = {
      value: Promise.resolve({ err: 'data' }),
      zero: 0,
      null: null,
      many: range(0, 50),
      none: EMPTY,
      void: undefined
    }
    await using scene = await nestScene([
      [MessagePattern({ cmd: 'get' }), (name: keyof typeof results) => results[name]]
    ])
    const replies = await Promise.all(Object.keys(results).map(name => allOf(scene.client.send({ cmd: 'get' }, name))))
    assert.deepEqual(replies, [[{ err: 'data' }], [0], [null], await allOf(range(0, 50)), [], []])
  })

  it('gets each value as it comes, and then the error', async () => {
    const [values, received] = [new Subject<number>(), [] as unknown[]]
    await using scene = await nestScene([[get(), () => values]])
    const ended = errorOf(scene.client.send('order.get', 1).forEach(value => received.push(value)))
    await until('it is subscribed to', () => values.observed)
    values.next(1)
    await until('the first has arrived', () => received.length === 1)
    values.next(2)
    values.error(new RpcException('no more'))
    assert.deepEqual([await ended, received], [{ status: 'error', message: 'no more' }, [1, 2]])
  })

  it('gets the text of an RpcException only, and is not retried', async () => {
    const circular: Record<string, unknown> = {}
    circular['self'] = circular
    await using scene = await nestScene(
      [
        [MessagePattern('order.rpc'), throwing(new RpcException({ code: 7 }))],
        [MessagePattern('order.internal'), throwing(new Error('the password is wrong'))],
        [MessagePattern('order.filter'), UseFilters({ catch: throwing(new Error('secret')) }), throwing(new Error())],
        [MessagePattern('order.circular'), () => circular]
      ],
      { server: { whenUnhandled: 'deadLetter' } }
    )
    const patterns = ['order.rpc', 'order.internal', 'order.filter', 'order.circular', 'order.unknown']
    const errors = await Promise.all(patterns.map(pattern => errorOf(allOf(scene.client.send(pattern, 1)))))
    const noHandler = 'There is no matching message handler defined in the remote service.'
    assert.deepEqual(errors, [{ code: 7 }, INTERNAL, INTERNAL, INTERNAL, noHandler])
    assert.deepEqual(await scene.failedAtClose(), [])
    for (const text of [/the password is wrong/, /secret/, /circular/]) assert.match(scene.errors.join(), text)
  })

  it('passes through guards, interceptors, pipes and filters', async () => {
    const guard = UseGuards({ canActivate: context => context.switchToRpc().getData() !== 'stranger' })
    const wrap = UseInterceptors({
      intercept: (context, next) => {
        const pattern = context.switchToRpc().getContext<RocketMQContext>().getPattern()
        return next.handle().pipe(map(value => ({ pattern, value })))
      }
    })
    const parse = UsePipes({
      transform: (value, metadata) =>
        typeof value === 'string' ? new ParseIntPipe().transform(value, metadata) : value
    })
    const filter = UseFilters({ catch: (error: Error) => throwError(() => `filtered: ${error.message}`) })
    await using scene = await nestScene([[get(), guard, wrap, parse, filter, (id: number) => id + 1]])
    const send = (data: string) => lastValueFrom(scene.client.send('order.get', data))
    assert.deepEqual(await send('41'), { pattern: 'order.get', value: 42 })
    assert.equal(await errorOf(send('stranger')), 'filtered: Forbidden resource')
    assert.match(String(await errorOf(send('x'))), /^filtered: Validation failed/)
  })

  it('has a controller of its own in request scope', async () => {
    class Scoped {
      readonly request: RequestContext<number, RocketMQContext>
      constructor(request: Scoped['request']) {
        this.request = request
      }
      describe(): unknown {
        return [this.request.getData(), this.request.getContext().getMessage().tags]
      }
    }
    Inject(CONTEXT)(Scoped, undefined, 0)
    const controllers = [controller([[get(), Scoped.prototype.describe]], Scoped)]
    await using scene = await nestScene([], { module: { controllers } })
    const replies = await Promise.all([1, 2].map(id => lastValueFrom(scene.client.send('order.get', id))))
    assert.deepEqual(replies, [
      [1, 'get'],
      [2, 'get']
    ])
  })

  it('fails at its timeout, which also ends an endless Observable', async () => {
    const endless = new Subject<number>()
    await using scene = await nestScene([[get(), () => concat(of(1), endless)]])
    const ended = errorOf(allOf(scene.client.send('order.get', new RocketMQRecord(1, { timeoutMs: 1_000 }))))
    await until('it is subscribed to', () => endless.observed)
    const error = await ended
    assert.ok(error instanceof TimeoutError)
    assert.match(error.message, /order\.get got 1 value, but its stream did not complete within 1000 ms/)
    await until('it is unsubscribed from', () => !endless.observed)
    assert.deepEqual(await scene.failedAtClose(), [])
  })

  it('takes its timeout from the option requestTimeoutMs', async () => {
    await using scene = await nestScene([], { client: { requestTimeoutMs: 200 } })
    await assert.rejects(allOf(scene.client.send('order.get', 1)), {
      name: 'TimeoutError',
      timeoutMs: 200,
      message: /^the request to topic order/
    })
  })

  it('is aborted when the requester unsubscribes', async t => {
    await using scene = await nestScene([[get(), () => concat(of(1), NEVER).pipe(timeout(500))]])
    const request = t.mock.method(scene.client.unwrap(), 'request')
    assert.equal(await firstValueFrom(scene.client.send('order.get', 1)), 1)
    // The mock takes its type from the last overload of `request()`, which has a callback and no result.
    await assert.rejects(request.mock.calls[0]!.result as unknown as Promise<unknown>, { name: 'AbortedError' })
  })

  const bystanders: [has: string, method: Method, whenUnhandled?: 'deadLetter'][] = [
    ['an event handler of its pattern', [EventPattern('order.get'), () => 'event']],
    ['an event handler of its pattern, and owns the topic', [EventPattern('order.get'), () => 'event'], 'deadLetter'],
    ['an event handler of its topic', [EventPattern('order'), () => 'event']],
    ['a handler of another request', [MessagePattern('order.put'), () => 'other']]
  ]
  for (const [has, method, whenUnhandled] of bystanders) {
    it(`is not answered by a service that has ${has}`, async () => {
      let events = 0
      const server = { consumeThreadMax: 1, whenUnhandled }
      await using scene = await nestScene([method, [EventPattern('order.paid'), () => events++]], { server })
      const reply = lastValueFrom(scene.client.send('order.get', 1))
      await until('it is stored', async () => (await scene.admin.messages.read('order').next()).value)
      scene.client.emit('order.paid', 1)
      await until('the later event has arrived', () => events > 0)
      const options = { namesrvAddr: scene.namesrvAddr, consumerGroup: 'orders' }
      await using owner = await createService({ controllers: [controller([[get(), () => 'mine']])] }, options)
      await owner.app.listen()
      assert.deepEqual([await reply, events], ['mine', 1])
    })
  }

  it('and its reply have a Buffer as JSON', async () => {
    const [asked, answer] = [Buffer.from('123'), Buffer.from([255, 1])]
    await using scene = await nestScene([[get(), data => of(data, answer)]])
    assert.deepEqual(await allOf(scene.client.send('order.get', asked)), [asked.toJSON(), answer.toJSON()])
  })

  it('of a plain producer gets one reply, with the last value or the error', async () => {
    const results = { many: range(1, 3), none: EMPTY, error: throwError(() => new RpcException('sold out')) }
    await using scene = await nestScene([[MessagePattern('order'), (name: keyof typeof results) => results[name]]])
    const ask = async (body: string) => {
      const reply = await scene.producer.request({ topic: 'order', body })
      const { response, err } = reply.json<Record<string, unknown>>()
      return err ?? response
    }
    const replies = await Promise.all(['"many"', '"none"', '"error"', '{'].map(ask))
    assert.deepEqual(replies, [3, null, { status: 'error', message: 'sold out' }, INTERNAL])
  })

  it('takes the reply of a plain consumer, as a packet or as a value', async () => {
    await using scene = await nestScene([])
    await using consumer = new PushConsumer({ namesrvAddr: scene.namesrvAddr, consumerGroup: 'plain' })
    consumer.subscribe('order', '*', request => scene.producer.send(createReplyMessage(request, request.body)))
    await consumer.start()
    assert.deepEqual(await allOf(scene.client.send('order', { response: 5 })), [5])
    assert.deepEqual(await allOf(scene.client.send('order', { price: 5 })), [{ price: 5 }])
  })

  it('goes through the serializers and deserializers of both sides', async () => {
    const server = {
      deserializer: {
        deserialize: async (body: Buffer, { channel = '' } = {}) => ({ data: `${channel} got ${body}` })
      },
      serializer: { serialize: ({ response }: { response: string }) => ({ wrapped: response }) }
    }
    const client = {
      serializer: { serialize: ({ pattern, data }: Record<string, string>) => Buffer.from(`<${pattern} ${data}>`) },
      deserializer: { deserialize: async ({ wrapped }: { wrapped: string }) => ({ response: `${wrapped}!` }) }
    }
    await using scene = await nestScene([[get(), data => data]], { server, client })
    assert.deepEqual(await allOf(scene.client.send('order.get', 'tea')), ['order.get got <order.get tea>!'])
  })

  it('works in a namespace', async () => {
    const options = { namespace: 'team' }
    await using scene = await nestScene([[MessagePattern({ cmd: 'get' }), () => of(1, 2)]], {
      server: options,
      client: options
    })
    assert.deepEqual(await allOf(scene.client.send({ cmd: 'get' }, 1)), [1, 2])
  })

  it('runs between the processing hooks', { skip: !('setOnProcessingStartHook' in Server.prototype) }, async () => {
    const steps: string[] = []
    await using scene = await nestScene([[get(), () => steps.push('handler')]])
    scene.strategy.setOnProcessingStartHook((_id, _context, done) => (steps.push('start'), void done()))
    scene.strategy.setOnProcessingEndHook(() => steps.push('end'))
    await lastValueFrom(scene.client.send('order.get', 1))
    await scene.app.close()
    assert.deepEqual(steps, ['start', 'handler', 'end'])
  })

  it('carries the metadata of a dispatch hook', async t => {
    await using scene = await nestScene([[get(), (_data, context) => context.getMetadata()['trace']]])
    if (scene.client.setOnDispatchHook === undefined) return t.skip('this version of NestJS has no such hook')
    scene.client.setOnDispatchHook(packet => (packet.metadata = { trace: 'abc' }))
    assert.equal(await lastValueFrom(scene.client.send('order.get', 1)), 'abc')
  })
})
