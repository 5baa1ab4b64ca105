import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { checkTopic } from '../../../ts/client/validators.js'
import { LiteTopicConsumer, PushConsumer, SimpleConsumer, defineTopic, jsonSerializer } from '../../../ts/index.js'

const Id = z.object({ id: z.number() })
/** A schema that is a function, as those of arktype are. */
const callable = Object.assign(() => undefined, { '~standard': Id['~standard'] })
const Orders = defineTopic('Orders', { paid: Id, cancelled: Id })
const handler = (): void => undefined

describe('defineTopic', () => {
  it('refuses an invalid definition at once', () => {
    const cases: [unknown[], RegExp][] = [
      [['a.b'], /illegal characters/],
      [['T', undefined], /the schema of topic T must be a Standard Schema/],
      [['T', [Id]], /the schema of topic T must be/],
      [['T', { serialize: String }], /the methods serialize and deserialize/],
      [['T', {}], /needs a schema, or a schema for each tag/],
      [['T', { a: undefined }], /the schema of tag a of topic T must be/],
      [['T', { '*': Id }], /one tag as its key, not "\*"/],
      [['T', { 'a || b': Id }], /one tag as its key/]
    ]
    for (const [given, message] of cases) {
      assert.throws(() => Reflect.apply(defineTopic, undefined, given), { code: 'RMQ_ARGUMENT', message })
    }
  })

  it('tells one schema from tags with any name', () => {
    for (const schema of [Id, callable, jsonSerializer()]) {
      assert.equal(defineTopic('T', schema)['~schemas'].tags, undefined)
    }
    const tags = ['serialize', 'deserialize', 'schema', 'handler', 'constructor', '__proto__']
    const topic = defineTopic('T', Object.fromEntries(tags.map(tag => [tag, callable])))
    assert.deepEqual(topic['~schemas'].tags, tags)
    const consumer = new PushConsumer({ consumerGroup: 'g' })
    Reflect.apply(consumer.subscribe, consumer, [topic, Object.fromEntries(tags.map(tag => [tag, handler]))])
  })

  it('makes a subscription refuse what does not fit it', () => {
    const consumer = new PushConsumer({ consumerGroup: 'g' })
    const cases: [unknown[], RegExp][] = [
      [
        [Orders, { paid: handler }],
        /no handler for "cancelled": add one, or one for '\*', or pass \{ partial: true \}/
      ],
      [[defineTopic('Any'), { paid: handler }], /no handler for its other tags/],
      [[Orders, { payed: handler, '*': handler }], /no schema for the tag "payed"/],
      [[Orders, { paid: handler }, { partal: true }], /did you mean partial/],
      [[Orders, { '*': handler }, { orderly: 'yes' }], /orderly must be true/],
      [[Orders, { '*': { schema: Id, handler } }], /pass each handler as a function/],
      [[Orders, 'paid || payed', handler], /no schema for the tag "payed"/],
      [[Orders, [], handler], /must list one or more tags/],
      [[Orders, handler], /a handler needs an expression/]
    ]
    for (const [given, message] of cases)
      assert.throws(() => Reflect.apply(consumer.subscribe, consumer, given), message)
    assert.throws(() => new SimpleConsumer({ consumerGroup: 'g' }).subscribe(Orders, 'payed' as never), /"payed"/)
    assert.throws(
      () => new LiteTopicConsumer({ consumerGroup: 'g', topic: Orders, deserializer: Id }),
      /remove the option/
    )
  })

  it('is named in the error of a call that takes only names', () => {
    assert.throws(() => checkTopic(Orders as never), /takes the name of topic Orders/)
  })
})
