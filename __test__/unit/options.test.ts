import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConfigError } from '../../ts/errors.js'
import { Producer, PushConsumer } from '../../ts/index.js'
import { bool, int, nearest, oneOf, readOptions, str } from '../../ts/options.js'

const TABLE = {
  retryTimes: int(2, 0, 10),
  group: str('g'),
  enabled: bool(false),
  type: oneOf(['ZLIB', 'LZ4'], 'ZLIB')
}

describe('options', () => {
  it('fills in defaults, and undefined counts as not given', () => {
    const values = readOptions('X', TABLE, { enabled: true, group: undefined })
    assert.deepEqual({ ...values }, { retryTimes: 2, group: 'g', enabled: true, type: 'ZLIB' })
    assert.ok(Object.isFrozen(values))
  })

  it('names the nearest known key for one that is unknown', () => {
    const given = { retrytime: 1 } as object
    assert.throws(
      () => readOptions('Producer', TABLE, given),
      /Producer has no option retrytime; did you mean retryTimes/
    )
    assert.equal(nearest('sendMsgTimeoutMs', ['sendMsgTimeout', 'maxMessageSize']), 'sendMsgTimeout')
  })

  it('names none for one that is like no other', () => {
    const given = { idempotent: true } as object
    assert.throws(() => readOptions('Producer', TABLE, given), { message: 'Producer has no option idempotent' })
  })

  const wrong: [object, RegExp][] = [
    [{ retryTimes: 11 }, /retryTimes must be between 0 and 10, not 11/],
    [{ retryTimes: 1.5 }, /retryTimes must be a whole number, not 1.5/],
    [{ retryTimes: '1' }, /retryTimes must be a whole number, not "1"/],
    [{ retryTimes: '2' }, /not "2"; it takes 0 (or more|to \d+); did you mean 2\?$/],
    [{ enabled: 'False' }, /did you mean false\?$/],
    [{ type: 'lz4' }, /did you mean LZ4\?$/],
    [{ enabled: 'yes' }, /enabled must be true or false/],
    [{ group: '' }, /group must be a non-empty string/],
    [{ type: 'BZIP' }, /type must be one of ZLIB, LZ4/]
  ]
  for (const [given, text] of wrong) {
    it(`refuses ${JSON.stringify(given)}`, () => {
      assert.throws(
        () => readOptions('X', TABLE, given),
        (error: unknown) => error instanceof ConfigError && text.test(error.message)
      )
    })
  }
})

describe('an option that other clients have', () => {
  const producer: Record<string, string> = {
    brokers: 'namesrvAddr',
    'bootstrap.servers': 'namesrvAddr',
    endpoints: 'namesrvAddr',
    nameSrv: 'namesrvAddr',
    'name-server': 'namesrvAddr',
    groupId: 'producerGroup',
    'group.id': 'producerGroup',
    consumerGroup: 'producerGroup',
    clientId: 'to leave it out (every client gets a unique id by itself)',
    topic: 'topics',
    acks: 'the field waitStoreMsgOK of messages',
    sessionCredentials: 'credentials',
    accessKeyId: 'credentials',
    ssl: 'tls',
    requestTimeout: 'sendMsgTimeout',
    retries: 'retryTimesWhenSendFailed'
  }
  const consumer: Record<string, string> = {
    brokers: 'namesrvAddr',
    groupId: 'consumerGroup',
    clientId: 'to leave it out (every client gets a unique id by itself)',
    topics: 'PushConsumer#subscribe()',
    subscriptions: 'PushConsumer#subscribe()',
    messageListener: 'PushConsumer#registerMessageListener()',
    fromBeginning: 'consumeFromWhere',
    'auto.offset.reset': 'consumeFromWhere',
    isBroadcast: 'messageModel'
  }
  const clients = [
    [Producer, producer],
    [PushConsumer, consumer]
  ] as const
  for (const [Client, words] of clients) {
    for (const [word, meant] of Object.entries(words)) {
      it(`is ${meant} of a ${Client.name}: ${word}`, () => {
        const message = `${Client.name} has no option ${word}; did you mean ${meant}?`
        assert.throws(() => new Client({ [word]: 'x' } as never), { message })
      })
    }
  }

  it('is a part of credentials', () => {
    const credentials = { accessKey: 'a', accessSecret: 's' } as never
    assert.throws(() => new Producer({ producerGroup: 'g', credentials }), /no accessSecret; did you mean secretKey\?/)
  })
})
