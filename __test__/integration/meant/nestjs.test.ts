/** The options and arguments of the transport for NestJS. */
import { after, before } from 'node:test'
import { MessagePattern } from '@nestjs/microservices'
import { lastValueFrom } from 'rxjs'
import { RocketMQClient, RocketMQModule, RocketMQRecord, RocketMQServer } from '../../../ts/nestjs/nestjs.js'
import { allowInFile } from '../../support/background-errors.js'
import { means, meant, refused } from '../../support/meant.js'
import { nestScene } from '../helpers/nest-scene.js'

allowInFile(/JSON would turn this Map/)

let scene: Awaited<ReturnType<typeof nestScene>>

before(async () => {
  scene = await nestScene([
    [MessagePattern('order.properties'), (_, context) => context.getMetadata()],
    [MessagePattern('order.map'), () => new Map([['id', 1]])]
  ])
})

after(() => scene[Symbol.asyncDispose]())

/** Passes a value that the types forbid. */
const untyped = (value: unknown): never => value as never

const client = (options: object) => () => new RocketMQClient({ producerGroup: 'shop', ...options })
const server = (options: object) => new RocketMQServer({ consumerGroup: 'billing', ...options })
const useFactory = () => ({ producerGroup: 'shop' })
const asyncModule = (options: object) => () => RocketMQModule.forRootAsync({ useFactory, ...options }).global
const emit = (pattern: unknown, data: unknown) => () => lastValueFrom(scene.client.emit(pattern, data))
const record = (options: unknown) => () =>
  lastValueFrom(scene.client.send('order.properties', new RocketMQRecord(1, untyped(options))))

meant('the options of the transport', [
  ['an address as the options', () => new RocketMQClient(untyped('127.0.0.1:1')), refused(/must be an object/)],
  ['a Map as the options', () => new RocketMQServer(untyped(new Map())), refused(/an object, not .* Map/)],
  ['requestTimeout', client({ requestTimeout: 5 }), refused(/did you mean requestTimeoutMs/)],
  ['a timeout as text', client({ requestTimeoutMs: '5000' }), refused(/did you mean 5000/)],
  ['a function as the serializer', client({ serializer: String }), refused(/an object with a method serialize/)],
  ['a misspelt option', () => server({ whenUnhandeld: 'skip' }), refused(/did you mean whenUnhandled/)],
  ['a misspelt value', () => server({ whenUnhandled: 'dead-letter' }), refused(/did you mean deadLetter/)],
  ['a boolean as text', () => server({ orderly: 'true' }), refused(/orderly/)],
  ['a logger as a listener', () => server({}).on('error', untyped(console)), refused(/must be a function/)]
])

meant('RocketMQModule', [
  ['a list, as for ClientsModule', () => RocketMQModule.forRoot(untyped([{}])), refused(/an object, not a list/)],
  ['a symbol as the name', asyncModule({ name: Symbol('shop') }), refused(/name of a client must be a string/)],
  ['injects', asyncModule({ injects: [] }), refused(/did you mean inject\?/)],
  ["a client's option beside the factory", asyncModule({ namesrvAddr: 'a:1' }), refused(/no option namesrvAddr/)],
  ['isGlobal', asyncModule({ isGlobal: true }), means(true)]
])

meant('patterns and data', [
  ['a RegExp as the pattern of an event', emit(/order/, 1), refused(/a pattern must be a string/)],
  [
    'a RegExp as the pattern of a handler',
    () => server({}).addHandler(/order/, async () => undefined),
    refused(/a pattern must be a string/)
  ],
  ['a Map in the data', emit('order.paid', { items: new Map([['tea', 1]]) }), refused(/items: JSON would turn/)],
  ['a promise as the data', emit('order.paid', Promise.resolve(1)), refused(/JSON would turn this Promise/)],
  [
    'a Map as a reply, with an error for the requester',
    () => lastValueFrom(scene.client.send('order.map', 1)).catch((error: unknown) => error),
    means({ status: 'error', message: 'Internal server error' })
  ]
])

meant('the options of a record', [
  ['a Map as properties', record({ properties: new Map([['region', 'eu']]) }), means({ region: 'eu' })],
  ['Headers as properties', record({ properties: new Headers({ a: 'b' }) }), refused(/an object or a Map/)],
  ['pairs as properties', record({ properties: [['a', 'b']] }), refused(/an object or a Map/)],
  ['headers', record({ headers: { a: 'b' } }), refused(/did you mean properties/)],
  ['tag', record({ tag: 'paid' }), refused(/a record has no field tag/)],
  ['timeout', record({ timeout: 5_000 }), refused(/did you mean timeoutMs/)],
  ['a Map', record(new Map([['delayMs', 5]])), refused(/must be an object, not .* Map/)],
  ['null', record(null), refused(/must be an object, not null/)]
])
