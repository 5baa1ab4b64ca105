/** Events of NestJS: patterns, retries and dead letters. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  BadRequestException,
  NotFoundException,
  ParseIntPipe,
  UseFilters,
  UseGuards,
  UseInterceptors,
  UsePipes
} from '@nestjs/common'
import { BaseRpcExceptionFilter, EventPattern, RpcException, Transport } from '@nestjs/microservices'
import { EMPTY, Subject, lastValueFrom, throwError } from 'rxjs'
import { z } from 'zod'
import {
  ConfigError,
  InvalidArgumentError,
  NonRetryableError,
  ProtocolError,
  type SendResult,
  defineTopic,
  jsonSerializer
} from '../../../ts/index.js'
import { ROCKETMQ_TRANSPORT, RocketMQRecord, RocketMQRecordBuilder, patternOf } from '../../../ts/nestjs/nestjs.js'
import { LISTENER_FAILURE, allowInFile } from '../../support/background-errors.js'
import { type Body, type Method, controller, createService } from '../../support/clients/nest.js'
import { bodiesIn, storedIn } from '../../support/clients/stored.js'
import { until } from '../../support/until.js'
import { nestScene } from '../helpers/nest-scene.js'

allowInFile(LISTENER_FAILURE, /^ProtocolError: the message listener/)

/** Background errors go to the log of NestJS, as they do by default. */
const LOGGED = { onError: undefined }

const throwing = (error: unknown) => (): never => {
  throw error
}
function reserveStock(create: () => Error): never {
  throw create()
}
const paid = () => EventPattern('order.paid')
const passing = () => UseInterceptors({ intercept: (_context, next) => next.handle() })

describe('the patterns of NestJS', () => {
  const cases: [pattern: unknown, topic: string, tags?: string][] = [
    ['Parcels', 'Parcels'],
    ['order.created', 'order', 'created'],
    ['order.item.added', 'order', 'item.added'],
    ['order:created', 'order%3Acreated'],
    ['order.', 'order%2E'],
    ['é.é', '%C3%A9', 'é'],
    [7, '7'],
    [{ v: 1.5, cmd: 'sum' }, '%7B%22cmd%22%3A%22sum%22%2C%22v%22%3A1%2E5%7D']
  ]

  it('become a topic and a tag, with the data as JSON', async () => {
    const received: unknown[] = []
    const methods = cases.map(([pattern], index): Method => [
      EventPattern(pattern),
      (data, context) => {
        const { topic, tags, body } = context.getMessage()
        received[index] = [data, topic, tags, body.toString()]
      }
    ])
    await using scene = await nestScene(methods)
    for (const [index, [pattern]] of cases.entries()) await lastValueFrom(scene.client.emit(pattern, { index }))
    await until('all have arrived', () => Object.keys(received).length === cases.length)
    const expected = cases.map(([, topic, tags], index) => [{ index }, topic, tags, `{"index":${index}}`])
    assert.deepEqual(received, expected)
  })

  it('give the handler of a topic the tags that have none of their own, also from a plain producer', async () => {
    const received: string[] = []
    const note: Body = (data: string, context) => received.push(`${context.getPattern()} ${data}`)
    await using scene = await nestScene([
      [EventPattern('order'), note],
      [EventPattern('order.paid', ROCKETMQ_TRANSPORT), note],
      [EventPattern('order.lost', Transport.TCP), note]
    ])
    for (const tags of ['paid', 'lost', undefined])
      await scene.producer.send({ topic: 'order', tags, body: `"${tags}"` })
    await until('all have arrived', () => received.length === 3)
    assert.deepEqual(received.toSorted(), ['order lost', 'order undefined', 'order.paid paid'])
  })

  const refused: [patterns: string[], error: new (...given: never[]) => Error, text: RegExp][] = [
    [['order.*'], InvalidArgumentError, /wildcard/],
    [['order.a||b'], InvalidArgumentError, /must not contain/],
    [['x'.repeat(128)], InvalidArgumentError, /longer than 127/],
    [['a:b', 'a%3Ab'], ConfigError, /the same topic and tag/]
  ]
  for (const [patterns, type, text] of refused) {
    it(`fail the start with ${text}`, async () => {
      const controllers = [controller(patterns.map(pattern => [EventPattern(pattern), () => undefined]))]
      await using service = await createService({ controllers }, { consumerGroup: 'billing' })
      await assert.rejects(service.app.listen(), error => error instanceof type && text.test(error.message))
    })
  }
})

describe('a topic definition in NestJS', () => {
  const Orders = defineTopic('order', { paid: jsonSerializer<{ id: number }>() })

  it('is a pattern, alone or with a tag, whose data is validated on both sides', async () => {
    const Typed = defineTopic('order', { paid: z.object({ at: z.coerce.date() }), lost: z.string() })
    const Notes = defineTopic('notes', z.string())
    const received: unknown[] = []
    const note: Body = (data, context) => received.push([context.getPattern(), data])
    await using scene = await nestScene([
      [EventPattern(patternOf(Typed, 'paid')), note],
      [EventPattern(Typed), note],
      [EventPattern(Notes), note]
    ])
    const { client } = scene
    client.emit(patternOf(Typed, 'paid'), new RocketMQRecord({ at: new Date(5) }))
    client.emit(patternOf(Typed, 'lost'), 'at sea')
    client.emit(Notes, 'hello')
    await until('all have arrived', () => received.length === 3)
    assert.deepEqual(received.toSorted(), [
      ['notes', 'hello'],
      ['order', 'at sea'],
      ['order.paid', { at: new Date(5) }]
    ])

    // @ts-expect-error it is no string
    await assert.rejects(lastValueFrom(client.emit(patternOf(Typed, 'lost'), 7)), InvalidArgumentError)
    // @ts-expect-error it is no string
    await assert.rejects(lastValueFrom(client.send(Notes, 7)), InvalidArgumentError)
    // @ts-expect-error its messages need a tag
    await assert.rejects(lastValueFrom(client.emit(Typed, 'at sea')), InvalidArgumentError)
    // @ts-expect-error there is no such tag
    assert.throws(() => patternOf(Typed, 'found'), InvalidArgumentError)
    const relay = <Pattern, Data>(pattern: Pattern, data: Data) => client.emit(pattern, data)
    relay('order.lost', 7)
    assert.deepEqual([(await scene.deadLetter()).failure?.name, received.length], ['ProtocolError', 3])
  })

  it("sends with the client's producer, and reads a handler's message", async () => {
    const read: unknown[] = []
    await using scene = await nestScene([
      [EventPattern(`${Orders.name}.paid`), (data, context) => read.push(data, Orders.read(context.getMessage()).value)]
    ])
    await scene.client.connect()
    await scene.client.unwrap().send({ topic: Orders, tags: 'paid', body: { id: 7 } })
    await until('it has arrived', () => read.length > 0)
    assert.deepEqual(read, [{ id: 7 }, { id: 7 }])
  })
})

describe('an event of NestJS', () => {
  it('reaches every handler of its pattern', async () => {
    const received: string[] = []
    await using scene = await nestScene([
      [EventPattern('order.paid'), data => received.push(`first ${data}`)],
      [EventPattern('order.paid'), data => received.push(`second ${data}`)]
    ])
    const result = await lastValueFrom(scene.client.emit<SendResult>('order.paid', 1))
    assert.equal(result.sendStatus, 'SEND_OK')
    await until('both have run', () => received.length === 2)
    assert.deepEqual(received.toSorted(), ['first 1', 'second 1'])
    assert.deepEqual(await scene.failedAtClose(), [])
  })

  it('is retried as the option says, and its dead letter has the real error', async () => {
    const attempts: number[] = []
    const error = new TypeError('no such customer')
    const reported: Error[] = []
    await using scene = await nestScene(
      [
        [
          EventPattern('order.paid'),
          (_data, context) => (attempts.push(context.getMessage().reconsumeTimes), throwing(error)())
        ]
      ],
      { server: LOGGED }
    )
    scene.strategy.on('error', each => reported.push(each))
    scene.client.emit('order.paid', 1)
    const { failure } = await scene.deadLetter()
    assert.deepEqual([failure?.name, failure?.message, attempts], ['TypeError', 'no such customer', [0, 1, 2]])
    assert.equal(reported[0], error)
    assert.match(scene.errors.join('\n'), /no such customer \[topic=order, .*attempt=1/)
  })

  const final = new NonRetryableError('the order is empty')
  class Inheriting extends BaseRpcExceptionFilter {}
  const sources: Record<string, Method[]> = {
    'a handler': [[paid(), throwing(final)]],
    'an asynchronous handler behind an interceptor': [[paid(), passing(), () => Promise.reject(final)]],
    'an Observable': [[paid(), () => throwError(() => final)]],
    'a guard': [[paid(), UseGuards({ canActivate: throwing(final) }), () => undefined]],
    'an RpcException around it': [[paid(), throwing(new RpcException(final))]],
    'a filter that extends the default one': [[paid(), UseFilters(new Inheriting()), throwing(final)]],
    'a filter that throws it': [[paid(), passing(), UseFilters({ catch: throwing(final) }), throwing(new Error())]],
    'a filter that returns it': [[paid(), UseFilters({ catch: () => throwError(() => final) }), throwing(new Error())]],
    'the second of two handlers': [
      [paid(), () => undefined],
      [paid(), throwing(final)]
    ]
  }
  for (const [source, methods] of Object.entries(sources)) {
    it(`is a dead letter at once after a NonRetryableError from ${source}`, async () => {
      let attempts = 0
      await using scene = await nestScene(methods, { server: { recordFailure: error => (attempts++, error) } })
      scene.client.emit('order.paid', 1)
      const { failure } = await scene.deadLetter()
      assert.deepEqual([failure?.name, failure?.message, attempts], ['NonRetryableError', 'the order is empty', 1])
    })
  }

  const issue = { property: 'id', constraints: { isInt: 'id must be an integer' } }
  const validations: [source: string, method: Method, attempts: number][] = [
    ['read()', [paid(), (_, context) => defineTopic('order', z.number()).read(context.getMessage())], 1],
    ['a pipe', [paid(), UsePipes(new ParseIntPipe()), () => undefined], 1],
    ['zod', [paid(), data => z.number().parse(data)], 1],
    ['an exceptionFactory', [paid(), throwing(new RpcException([issue]))], 1],
    ['a wrapped exception of a pipe', [paid(), throwing(new RpcException(new BadRequestException()))], 1],
    ['another ProtocolError', [paid(), throwing(new ProtocolError('malformed'))], 3],
    ['a pipe that finds no row', [paid(), UsePipes({ transform: throwing(new NotFoundException()) }), () => 0], 3]
  ]
  for (const [source, method, expected] of validations) {
    it(`gets ${expected} of 3 attempts after an error of ${source}`, async () => {
      let attempts = 0
      await using scene = await nestScene([method], { server: { recordFailure: error => (attempts++, error) } })
      scene.client.emit('order.paid', 'seven')
      await scene.deadLetter()
      assert.equal(attempts, expected)
    })
  }

  it('has only the metadata that can be passed on', async () => {
    const received: unknown[] = []
    await using scene = await nestScene([
      [
        paid(),
        (_, context) => scene.client.emit('order.next', new RocketMQRecord(1, { properties: context.getMetadata() }))
      ],
      [EventPattern('order.next'), (_, context) => received.push(context.getMetadata())]
    ])
    const options = { keys: 'k', orderingKey: 'a', deduplicationId: 'once', properties: { requestId: '7' } }
    scene.client.emit('order.paid', new RocketMQRecord(1, options))
    await until('it has arrived', () => received.length === 1)
    assert.deepEqual(received, [{ requestId: '7' }])
  })

  it('keeps the text of an RpcException, and of an object that a filter fails with', async () => {
    await using scene = await nestScene([
      [EventPattern('order.a'), throwing(new RpcException('out of stock'))],
      [EventPattern('order.b'), UseFilters({ catch: () => throwError(() => ({ message: 'hidden' })) }), throwing(final)]
    ])
    for (const pattern of ['order.a', 'order.b']) scene.client.emit(pattern, 1)
    await scene.eventually('both are dead', async () => (await storedIn(scene.admin, '%DLQ%billing')).length === 2)
    const reasons = (await storedIn(scene.admin, '%DLQ%billing')).map(({ failure }) => failure?.message)
    assert.deepEqual(reasons.toSorted(), ['hidden', 'out of stock'])
  })

  const contents: [kind: string, create: () => Error, text: RegExp][] = [
    ['an RpcException', () => new RpcException({ code: 5, why: 'no stock' }), /code: 5, why: 'no stock'/],
    ['an RpcException with a message', () => new RpcException({ message: 'no', code: 5 }), /'no', code: 5/],
    ['a failed validation', () => new BadRequestException(['id must be a number']), /id must be a number/],
    ['a wrapped validation', () => new RpcException(new BadRequestException(['id is missing'])), /id is missing/]
  ]
  for (const [kind, create, text] of contents) {
    it(`keeps the content and the stack of ${kind}`, async () => {
      const reported: Error[] = []
      await using scene = await nestScene([[paid(), () => reserveStock(create)]], {
        server: { retry: { attempts: 1 } }
      })
      scene.strategy.on('error', error => reported.push(error))
      scene.client.emit('order.paid', 1)
      const { failure } = await scene.deadLetter()
      assert.match(failure!.message, text)
      assert.match(failure!.stack!, /^at .*reserveStock/m)
      assert.ok(reported[0] instanceof RpcException || reported[0] instanceof BadRequestException)
    })
  }

  it('has a Buffer as JSON', async () => {
    const received: unknown[] = []
    const buffers = [Buffer.from([255, 1]), Buffer.from('123')]
    await using scene = await nestScene([[paid(), data => received.push(data)]], { server: { orderly: true } })
    for (const data of buffers) await lastValueFrom(scene.client.emit('order.paid', data))
    await until('both have arrived', () => received.length === 2)
    assert.deepEqual(received, [buffers[0]!.toJSON(), buffers[1]!.toJSON()])
  })

  it('is a dead letter if the deserializer returns no packet', async () => {
    const server = { deserializer: { deserialize: (body: unknown) => body } }
    await using scene = await nestScene([[paid(), () => undefined]], { server })
    scene.client.emit('order.paid', { id: 1 })
    assert.match((await scene.deadLetter()).failure!.message, /deserializer must return \{ data \}/)
  })

  it('is acknowledged if a filter handles its error', async () => {
    const caught: unknown[] = []
    const filter = UseFilters({ catch: error => (caught.push(error), EMPTY) })
    await using scene = await nestScene([[paid(), filter, throwing(final)]])
    scene.client.emit('order.paid', 1)
    await until('the filter has run', () => caught.length === 1)
    assert.deepEqual([caught, await scene.failedAtClose()], [[final], []])
  })

  it('is not finished before its Observable is', async () => {
    const work = new Subject<number>()
    await using scene = await nestScene([[paid(), () => work]])
    scene.client.emit('order.paid', 1)
    await until('it is subscribed to', () => work.observed)
    work.next(1)
    work.error(final)
    assert.equal((await scene.failedAtClose()).length, 1)
  })

  it('is a dead letter that names the remedy if its tag has no handler in a service that owns the topic', async () => {
    await using scene = await nestScene([[paid(), () => undefined]], { server: { whenUnhandled: 'deadLetter' } })
    scene.client.emit('order.lost', 1)
    const { failure } = await scene.deadLetter()
    assert.match(failure!.message, /no handler for the event order\.lost: add one, or set whenUnhandled/)
  })

  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`is left to other services if its tag has no handler, with ${consumeMode}`, async () => {
      let isPaid = false
      await using scene = await nestScene([[paid(), () => (isPaid = true)]], { server: { consumeMode } })
      for (const pattern of ['order.lost', 'order.paid']) await lastValueFrom(scene.client.emit(pattern, 1))
      await until('the later one has arrived', () => isPaid)
      assert.deepEqual(await scene.failedAtClose(), [])
    })

    for (const whenUnhandled of ['skip', 'deadLetter'] as const) {
      it(`is a dead letter if its retry finds no handler, with ${consumeMode} and ${whenUnhandled}`, async () => {
        const server = { consumeMode, whenUnhandled, ...LOGGED }
        await using scene = await nestScene([[paid(), throwing(new Error('not now'))]], { server })
        scene.client.emit('order.paid', 1)
        await until('it has failed', () => scene.errors.length > 0)
        await scene.app.close()
        const controllers = [controller([[EventPattern('order.lost'), () => undefined]])]
        const options = { ...server, namesrvAddr: scene.namesrvAddr, consumerGroup: 'billing' }
        await using successor = await createService({ controllers }, options)
        await successor.app.listen()
        assert.match((await scene.deadLetter()).failure!.message, /no handler for the event order\.paid: add one/)
      })
    }
  }

  it('is a dead letter if it is not JSON, and a handler can read the dead letters', async () => {
    await using scene = await nestScene([[paid(), () => assert.fail('called')]])
    await scene.producer.send({ topic: 'order', tags: 'paid', body: '{' })
    assert.match((await scene.deadLetter()).failure!.message, /cannot read the data of pattern order\.paid: .*not JSON/)

    const read: unknown[] = []
    const controllers = [controller([[EventPattern('%DLQ%billing'), data => read.push(String(data))]])]
    const deserializer = { deserialize: (data: unknown) => ({ data }) }
    const options = { namesrvAddr: scene.namesrvAddr, consumerGroup: 'audit', deserializer }
    await using audit = await createService({ controllers }, options)
    await audit.app.listen()
    await until('it is read', () => read.length === 1)
    assert.deepEqual(read, ['{'])
  })

  for (const server of [
    { consumeMode: 'POP' },
    { orderly: 'orderingKey', retry: { attempts: 3, backoff: 10 } }
  ] as const) {
    it(`is retried with ${JSON.stringify(server)}`, async () => {
      let calls = 0
      await using scene = await nestScene([[paid(), () => throwing(new Error(`call ${++calls}`))()]], { server })
      scene.client.emit('order.paid', new RocketMQRecord(1, { orderingKey: 'a' }))
      assert.equal((await scene.deadLetter()).failure?.message, 'call 3')
    })
  }

  it('waits for the earlier one of its key with the option orderly', async () => {
    const [first, started] = [new Subject<void>(), [] as string[]]
    const handle = (data: string) => (started.push(data), data === 'a1' ? first : undefined)
    await using scene = await nestScene([[paid(), handle]], { server: { orderly: 'orderingKey' } })
    for (const data of ['a1', 'a2', 'b1']) {
      await lastValueFrom(scene.client.emit('order.paid', new RocketMQRecord(data, { orderingKey: data[0] })))
    }
    await until('the other key has run', () => started.includes('b1'))
    assert.deepEqual(started, ['a1', 'b1'])
    first.complete()
    await until('the second has run', () => started.includes('a2'))
  })

  it('takes the options of a record', async () => {
    const received: unknown[] = []
    await using scene = await nestScene([
      [paid(), (data, context) => received.push([data, context.getMessage().keys, context.getMetadata()['region']])]
    ])
    const options = { keys: 'order-1', deduplicationId: 'once', properties: new Map([['region', 'eu']]) }
    const record = new RocketMQRecordBuilder({ id: 1 }).setOptions(options).build()
    await lastValueFrom(scene.client.emit('order.paid', record))
    assert.equal((await lastValueFrom(scene.client.emit<SendResult>('order.paid', record))).duplicate, true)
    await lastValueFrom(scene.client.emit('order.paid', new RocketMQRecord(2, { delayMs: 60_000 })))
    await until('the first has arrived', () => received.length === 1)
    assert.deepEqual(await bodiesIn(scene.admin, 'order'), ['{"id":1}'])
    await scene.eventually('the delayed one has arrived', () => received.length === 2)
    assert.deepEqual(received[0], [{ id: 1 }, 'order-1', 'eu'])

    // @ts-expect-error the pattern gives the tag
    const tagged = new RocketMQRecord(1, { tags: 'other' })
    await assert.rejects(lastValueFrom(scene.client.emit('order.paid', tagged)), /a record has no option tags/)
  })

  it('is logged if it cannot be sent and nothing subscribes to the result', async () => {
    await using scene = await nestScene([])
    await assert.rejects(lastValueFrom(scene.client.emit('observed.*', 1)), InvalidArgumentError)
    scene.client.emit('forgotten.*', 1)
    await scene.client.close()
    assert.equal(scene.errors.length, 1)
    assert.match(scene.errors[0]!, /^emitting "forgotten\.\*": .*wildcard/)
  })

  it('is not logged after another lost one, until an event was sent, so that a logger can emit its entries', async () => {
    await using scene = await nestScene([])
    scene.client.emit('first.*', 1)
    scene.client.emit('second.*', 1)
    await scene.client.close()
    await lastValueFrom(scene.client.emit('order.paid', 1))
    scene.client.emit('third.*', 1)
    await scene.client.close()
    assert.deepEqual(
      scene.errors.map(line => line.split(':', 1)[0]),
      ['emitting "first.*"', 'emitting "third.*"']
    )
  })
})
