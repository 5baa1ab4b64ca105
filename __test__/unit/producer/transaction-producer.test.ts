import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConfigError, NotSupportedError } from '../../../ts/errors.js'
import { compressBody } from '../../../ts/message/compression.js'
import type { MessageExt } from '../../../ts/message/message-ext.js'
import type { Message } from '../../../ts/message/message.js'
import { decodeProperties, encodeProperty } from '../../../ts/message/properties.js'
import { encodeRecord } from '../../../ts/message/record.js'
import type { TransactionProducerOptions } from '../../../ts/producer/transaction/options.js'
import { TransactionProducer } from '../../../ts/producer/transaction/producer.js'
import type { LocalTransactionState } from '../../../ts/producer/transaction/types.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { until } from '../../support/until.js'

/** Commit-log offset 0x1234. */
const OFFSET_ID = '0A00000100002A9F0000000000001234'
const MESSAGE = { topic: 'T', body: 'b', keys: 'order-1' }

const unknown = { checkLocalTransaction: () => 'UNKNOW' as const }
const commit = () => 'COMMIT_MESSAGE' as const
const never = () => assert.fail('no local transaction may run')

function answered(code: number) {
  return (send: FakeSend): void => send.pending.onSent(code, send.template.queueId, 7, 0, OFFSET_ID, true, undefined)
}

function refuse(send: FakeSend): void {
  send.pending.onResponse({ code: 3, version: 0, remark: 'no transactions', extFields: {}, body: Buffer.alloc(0) })
}

const make = (options: object) => () =>
  new TransactionProducer({ producerGroup: 'pg', transactionListener: unknown, ...options })

async function setUp(options: Partial<TransactionProducerOptions> = {}, onSend = answered(0)) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  remoting.onSend = onSend
  const errors: Error[] = []
  const producer = new TransactionProducer(
    {
      namesrvAddr: '127.0.0.1:9876',
      producerGroup: 'pg',
      transactionListener: unknown,
      onError: error => errors.push(error),
      ...options
    },
    registryOf(remoting)
  )
  await producer.start()
  const ends = () => remoting.oneways.filter(({ code }) => code === RequestCode.END_TRANSACTION)
  return { remoting, producer, errors, ends }
}

/** A check-back as a broker makes it. */
function checkOf(id: string, record: { sysFlag?: number; body?: Buffer; group?: string; topic?: string } = {}) {
  const properties = { TRAN_MSG: 'true', PGROUP: record.group ?? 'pg', UNIQ_KEY: id, KEYS: `key-${id}` }
  return {
    code: RequestCode.CHECK_TRANSACTION_STATE,
    version: 513,
    remark: undefined,
    extFields: {
      topic: 'RMQ_SYS_TRANS_HALF_TOPIC',
      tranStateTableOffset: '9',
      commitLogOffset: '900',
      transactionId: id,
      bname: 'a'
    },
    body: encodeRecord({
      topic: record.topic ?? 'T',
      queueId: 0,
      flag: 0,
      queueOffset: 9,
      physicalOffset: 900,
      sysFlag: record.sysFlag ?? 0,
      bornTimestamp: 1,
      bornHost: '10.0.0.1',
      bornPort: 1,
      storeTimestamp: 2,
      storeHost: '10.0.0.2',
      storePort: 2,
      reconsumeTimes: 0,
      preparedTransactionOffset: 0,
      body: record.body ?? Buffer.from(id),
      properties: Object.entries(properties)
        .map(([name, value]) => encodeProperty(name, value))
        .join('')
    })
  }
}

/** A producer whose calls of `checkLocalTransaction` return when the test says so. */
async function withHeldCalls(options: Partial<TransactionProducerOptions> = {}) {
  const calls: { message: MessageExt; respond: (state: LocalTransactionState) => void }[] = []
  const checkLocalTransaction = (message: MessageExt) =>
    new Promise<LocalTransactionState>(respond => calls.push({ message, respond }))
  const scene = await setUp({ transactionListener: { checkLocalTransaction }, ...options })
  return {
    ...scene,
    calls,
    check: async (request: ReturnType<typeof checkOf>) => scene.remoting.requestHandler('a:10911', request),
    call: (index: number) => until(`call ${index} has begun`, () => calls[index]),
    async [Symbol.asyncDispose](): Promise<void> {
      const ending = scene.producer.shutdown()
      await settle()
      for (const { respond } of calls) respond('UNKNOW')
      await ending
    }
  }
}

const poolOf = (size: number) => ({ checkThreadPoolMinSize: size, checkThreadPoolMaxSize: size })

describe('a message sent in a transaction', () => {
  it('is stored as a half message, and committed after its local transaction', async () => {
    const { remoting, producer, ends } = await setUp()
    const seen: unknown[] = []
    const result = await producer.sendMessageInTransaction(
      MESSAGE,
      async (message: Message, arg: number) => {
        seen.push(message.transactionId, message.keys, arg, ends().length)
        return 'COMMIT_MESSAGE' as const
      },
      42
    )
    const { fields } = remoting.sends[0]!
    const properties = decodeProperties(fields.properties)
    assert.equal(fields.sysFlag, 4)
    assert.deepEqual([properties.get('TRAN_MSG'), properties.get('PGROUP')], ['true', 'pg'])
    assert.deepEqual(seen, [result.msgId, 'order-1', 42, 0])
    assert.equal(result.localTransactionState, 'COMMIT_MESSAGE')
    const [end] = ends()
    assert.equal(end!.address, 'a:10911')
    assert.deepEqual(
      {
        ...end!.extFields,
        tranStateTableOffset: String(end!.extFields['tranStateTableOffset']),
        commitLogOffset: String(end!.extFields['commitLogOffset'])
      },
      {
        topic: 'T',
        producerGroup: 'pg',
        tranStateTableOffset: '7',
        commitLogOffset: String(0x1234),
        commitOrRollback: 8,
        fromTransactionCheck: false,
        msgId: result.msgId,
        transactionId: result.msgId,
        bname: 'a'
      }
    )
    await producer.shutdown()
  })

  it('is rolled back, or left to a check, as the local transaction of the listener says', async () => {
    const states: (LocalTransactionState | 'UNKNOWN' | undefined)[] = [
      'ROLLBACK_MESSAGE',
      'UNKNOW',
      'UNKNOWN',
      undefined
    ]
    const listener = { ...unknown, executeLocalTransaction: (_message: Message, turn: number) => states[turn] }
    const { producer, ends } = await setUp({ transactionListener: listener })
    for (const turn of states.keys()) {
      assert.equal((await producer.sendMessageInTransaction(MESSAGE, turn)).localTransactionError, undefined)
    }
    assert.deepEqual(
      ends().map(({ extFields }) => extFields['commitOrRollback']),
      [12, 0, 0, 0]
    )
    await producer.shutdown()
  })

  it('rejects, and is left to a check, if its local transaction throws or gives what is no state', async () => {
    const { producer, ends } = await setUp()
    const failure = new Error('no money')
    await assert.rejects(
      producer.sendMessageInTransaction(MESSAGE, () => Promise.reject(failure)),
      error => error === failure
    )
    const odd = producer.sendMessageInTransaction(MESSAGE, () => 'COMMIT' as 'UNKNOW')
    await assert.rejects(odd, /LocalTransactionState, not COMMIT/)
    assert.deepEqual(
      ends().map(({ extFields }) => extFields['commitOrRollback']),
      [0, 0]
    )
    assert.equal(ends()[0]!.remark, 'executeLocalTransactionBranch exception: Error: no money')
    await producer.shutdown()
  })

  it('rejects, and is rolled back without a local transaction when it was not stored as safely as asked for', async () => {
    const { producer, ends } = await setUp({}, answered(10))
    await assert.rejects(producer.sendMessageInTransaction(MESSAGE, never), {
      name: 'SendError',
      message: /FLUSH_DISK_TIMEOUT/
    })
    assert.equal(ends()[0]!.extFields['commitOrRollback'], 12)
    await producer.shutdown()
  })

  it('runs no local transaction when it is refused: by a broker without transactions, or because it is delayed', async () => {
    const { producer, ends } = await setUp({}, refuse)
    await assert.rejects(producer.sendMessageInTransaction(MESSAGE, never), NotSupportedError)
    await assert.rejects(producer.sendMessageInTransaction({ ...MESSAGE, delayMs: 5 }, never), /cannot be delayed/)
    await assert.rejects(producer.sendMessageInTransaction(MESSAGE), /no local transaction/)
    assert.deepEqual(ends(), [])
    await producer.shutdown()
    await assert.rejects(producer.sendMessageInTransaction(MESSAGE, never), /not running/)
  })

  it('is waited for by the shutdown, so that the broker hears of its end', async () => {
    const { remoting, producer, ends } = await setUp()
    const gate: { open?: () => void } = {}
    const sending = producer.sendMessageInTransaction(MESSAGE, async () => {
      await new Promise<void>(resolve => (gate.open = resolve))
      return 'COMMIT_MESSAGE' as const
    })
    await settle()
    const ending = producer.shutdown()
    await settle()
    assert.equal(remoting.closed, false)
    gate.open!()
    await ending
    assert.equal(remoting.closed, true)
    assert.equal(ends().length, 1)
    assert.equal((await sending).localTransactionState, 'COMMIT_MESSAGE')
  })

  it('is not waited for when the signal of the shutdown says so', async () => {
    const { remoting, producer } = await setUp()
    const gate: { open?: () => void } = {}
    const sending = producer.sendMessageInTransaction(MESSAGE, async () => {
      await new Promise<void>(resolve => (gate.open = resolve))
      return 'COMMIT_MESSAGE' as const
    })
    await settle()
    await producer.shutdown({ signal: AbortSignal.abort() })
    assert.equal(remoting.closed, true)
    gate.open!()
    assert.equal((await sending).localTransactionState, 'COMMIT_MESSAGE')
  })

  it('makes its brokers know the producer group at once', async () => {
    const { remoting, producer } = await setUp()
    await producer.sendMessageInTransaction(MESSAGE, commit)
    await settle()
    assert.match(String(remoting.requestsOf(RequestCode.HEART_BEAT)[0]?.body), /"groupName":"pg"/)
    await producer.shutdown()
  })
})

describe('a check of a transaction by a broker', () => {
  it('is answered by the listener, with the message inflated and its transaction named', async () => {
    const seen: MessageExt[] = []
    const listener = { checkLocalTransaction: async (message: MessageExt) => (seen.push(message), commit()) }
    const { remoting, producer, ends } = await setUp({ transactionListener: listener })
    const body = compressBody('ZLIB', Buffer.alloc(5_000, 'x'))
    await remoting.requestHandler('b:10911', checkOf('ID1', { sysFlag: 0x301, body }))
    await settle()
    const [message] = seen
    assert.deepEqual([message!.transactionId, message!.keys, message!.body.length], ['ID1', 'key-ID1', 5_000])
    const [end] = ends()
    assert.equal(end!.address, 'b:10911')
    assert.deepEqual(end!.extFields, {
      topic: 'T',
      producerGroup: 'pg',
      tranStateTableOffset: '9',
      commitLogOffset: '900',
      commitOrRollback: 8,
      fromTransactionCheck: true,
      msgId: 'ID1',
      transactionId: 'ID1',
      bname: 'a'
    })
    await producer.shutdown()
  })

  it('shows the message without the namespace of the producer, which the answer has', async () => {
    const topics: string[] = []
    const listener = { checkLocalTransaction: async ({ topic }: MessageExt) => (topics.push(topic), commit()) }
    const { remoting, producer, ends } = await setUp({ transactionListener: listener, namespace: 'NS' })
    await remoting.requestHandler('a:10911', checkOf('ID1', { topic: 'NS%T', group: 'NS%pg' }))
    await settle()
    assert.deepEqual(topics, ['T'])
    assert.equal(ends()[0]!.extFields['topic'], 'NS%T')
    await producer.shutdown()
  })

  it('gets no answer when the listener throws, which onError hears of', async () => {
    const listener = { checkLocalTransaction: () => Promise.reject(new Error('database gone')) }
    const { remoting, producer, ends, errors } = await setUp({ transactionListener: listener })
    await remoting.requestHandler('a:10911', checkOf('ID1'))
    await settle()
    assert.deepEqual(ends(), [])
    assert.match(String(errors), /database gone/)
    await producer.shutdown()
  })

  it('is passed over for another group, and reported when it cannot be read', async () => {
    const { remoting, producer, ends, errors } = await setUp({ transactionListener: { checkLocalTransaction: never } })
    await remoting.requestHandler('a:10911', checkOf('ID1', { group: 'others' }))
    await remoting.requestHandler('a:10911', { ...checkOf('ID1'), body: Buffer.from('rubbish') })
    await settle()
    assert.equal(ends().length, 0)
    assert.equal(errors.length, 1)
    await producer.shutdown()
  })

  it('waits its turn: as many run, wait and are dropped as the options say', async () => {
    const running: (() => void)[] = []
    const listener = {
      checkLocalTransaction: async () => {
        await new Promise<void>(resolve => running.push(resolve))
        return commit()
      }
    }
    const limits = { checkThreadPoolMinSize: 1, checkThreadPoolMaxSize: 2, checkRequestHoldMax: 2 }
    const { remoting, producer, ends, errors } = await setUp({ transactionListener: listener, ...limits })
    const check = async (id: string) => {
      await remoting.requestHandler('a:10911', checkOf(id))
      await settle()
    }
    for (const id of ['first', 'waits', 'waits too']) await check(id)
    assert.equal(running.length, 1)
    await check('beyond those that may wait')
    assert.equal(running.length, 2)
    await check('one too many')
    assert.match(String(errors), /2 checks are running and 2 are queued/)
    while (running.length > 0) {
      running.shift()!()
      await settle()
    }
    assert.deepEqual(
      new Set(ends().map(({ extFields }) => extFields['msgId'])),
      new Set(['first', 'waits', 'waits too', 'beyond those that may wait'])
    )
    assert.equal(ends().length, 4)
    await check('finds room again')
    assert.equal(running.length, 1)
    running.shift()!()
    await producer.shutdown()
  })

  it('runs once when it is repeated while it waits or runs, and names the latest copy', async () => {
    const running: (() => void)[] = []
    const checkLocalTransaction = () => new Promise<void>(resolve => running.push(resolve)).then(commit)
    const { remoting, producer, ends } = await setUp({ transactionListener: { checkLocalTransaction } })
    for (const [n, id] of ['first', 'runs', 'waits', 'runs', 'waits'].entries()) {
      // The call for `runs` begins between two checks, so it has not outlasted an interval at the next.
      if (n === 3) running.shift()!()
      await settle()
      const check = checkOf(id)
      check.extFields.commitLogOffset = String(n)
      await remoting.requestHandler('a:10911', check)
      await settle()
    }
    while (running.length > 0) {
      running.shift()!()
      await settle()
    }
    assert.deepEqual(
      ends().map(({ extFields }) => extFields['commitLogOffset']),
      ['0', '3', '4']
    )
    await producer.shutdown()
  })

  it('finds nobody after the shutdown, which waits for the one that runs', async () => {
    const gate: { open?: () => void } = {}
    let calls = 0
    const listener = {
      checkLocalTransaction: async () => {
        calls++
        await new Promise<void>(resolve => (gate.open = resolve))
        return commit()
      }
    }
    const { remoting, producer, ends } = await setUp({ transactionListener: listener })
    await remoting.requestHandler('a:10911', checkOf('runs'))
    await remoting.requestHandler('a:10911', checkOf('waits'))
    const ending = producer.shutdown()
    await settle()
    gate.open!()
    await ending
    await remoting.requestHandler('a:10911', checkOf('late'))
    await settle()
    assert.deepEqual(
      ends().map(({ extFields }) => extFields['msgId']),
      ['runs']
    )
    assert.equal(calls, 1)
  })
})

describe('a backlog of checks', () => {
  const LARGE = Buffer.alloc(4 * 1024 * 1024)

  it('is answered in full by default, also beyond 2,000', async () => {
    const { remoting, producer, ends, errors } = await setUp({ transactionListener: { checkLocalTransaction: commit } })
    for (let n = 0; n < 3_000; n++) void remoting.requestHandler('a:10911', checkOf(`ID${n}`))
    assert.equal(errors.length, 0)
    await until('all are committed', () => ends().length === 3_000)
    await producer.shutdown()
  })

  it('gets more calls at a time beyond 2,000', async () => {
    await using scene = await withHeldCalls({ checkThreadPoolMaxSize: 2 })
    for (let n = 0; n < 2_002; n++) void scene.check(checkOf(`ID${n}`))
    assert.equal((await scene.call(1)).message.msgId, 'ID2001')
  })

  it('is limited by its memory, and has room again once a check has run', async () => {
    await using scene = await withHeldCalls()
    for (let n = 0; n < 33; n++) await scene.check(checkOf(`ID${n}`, { body: LARGE }))
    assert.match(String(scene.errors), /31 are queued, which is the limit of 128 MiB/)
    ;(await scene.call(0)).respond('COMMIT_MESSAGE')
    await scene.call(1)
    await scene.check(checkOf('ID32', { body: LARGE }))
    assert.equal(scene.errors.length, 1)
  })

  it('is limited only by checkRequestHoldMax if that is set', async () => {
    await using scene = await withHeldCalls({ checkRequestHoldMax: 33 })
    for (let n = 0; n < 35; n++) await scene.check(checkOf(`ID${n}`, { body: LARGE }))
    assert.equal(scene.errors.length, 1)
    assert.match(String(scene.errors), /33 are queued, which is the limit of checkRequestHoldMax/)
  })

  it('keeps nothing of the buffers in which its checks have arrived', async () => {
    await using scene = await withHeldCalls()
    const waiting = checkOf('waits')
    await scene.check(checkOf('runs'))
    await scene.check(waiting)
    waiting.body.fill(0)
    ;(await scene.call(0)).respond('COMMIT_MESSAGE')
    assert.equal(String((await scene.call(1)).message.body), 'waits')
  })
})

describe('a check whose call hangs', () => {
  it('is made again beside it, and only the first outcome is sent', async () => {
    await using scene = await withHeldCalls(poolOf(3))
    for (const [index, state] of (['hangs', 'UNKNOW', 'COMMIT_MESSAGE'] as const).entries()) {
      await scene.check(checkOf('ID'))
      const { respond } = await scene.call(index)
      if (state !== 'hangs') respond(state)
      await until('it is answered', () => scene.ends().length === index)
      await settle()
    }
    scene.calls[0]!.respond('COMMIT_MESSAGE')
    await scene.producer.shutdown()
    assert.deepEqual(
      scene.ends().map(({ extFields }) => extFields['commitOrRollback']),
      [0, 8]
    )
  })

  it('frees its place at the next check, and is made again after the other transactions', async () => {
    await using scene = await withHeldCalls()
    for (const id of ['hangs', 'waits', 'hangs']) await scene.check(checkOf(id))
    ;(await scene.call(1)).respond('COMMIT_MESSAGE')
    await scene.call(2)
    assert.deepEqual(
      scene.calls.map(({ message }) => message.msgId),
      ['hangs', 'waits', 'hangs']
    )
  })

  it('frees its place after 30 seconds without another check, also for a shutdown', async t => {
    const setTimeout = t.mock.method(timers, 'setTimeout')
    const elapse = (index: number) =>
      setTimeout.mock.calls.filter(call => call.arguments[1] === 30_000)[index]!.arguments[0]()
    await using scene = await withHeldCalls()
    setTimeout.mock.resetCalls()
    for (const id of ['hangs', 'hangs too']) await scene.check(checkOf(id))
    elapse(0)
    await scene.call(1)
    const ending = scene.producer.shutdown()
    elapse(1)
    await ending
  })

  it('is made again at growing intervals, so that it does not take all connections of a database', async () => {
    await using scene = await withHeldCalls(poolOf(3))
    for (let checks = 0; checks < 20; checks++) {
      await scene.check(checkOf('hangs'))
      await settle()
    }
    await scene.check(checkOf('other'))
    await scene.call(3)
    assert.deepEqual(
      scene.calls.map(({ message }) => message.msgId),
      ['hangs', 'hangs', 'hangs', 'other']
    )
  })
})

describe('the options of a producer of transactions', () => {
  it('are refused when they are unknown, contradict each other, or bring no listener', () => {
    assert.throws(make({ transactionListner: unknown }), /TransactionProducer has no option .* transactionListener\?/)
    assert.throws(make({ checkThreadPoolMinSize: 3 }), ConfigError)
    assert.throws(make({ transactionListener: {} }), /checkLocalTransaction/)
    assert.throws(make({ transactionListener: undefined }), /transactionListener is missing/)
  })

  it('have those of every producer beside them', async () => {
    const producer = make({ sendMsgTimeout: 77, checkRequestHoldMax: 5 })()
    assert.deepEqual([producer.options.sendMsgTimeout, producer.options.checkRequestHoldMax], [77, 5])
  })

  it('name topics whose brokers know the producer from the start', async () => {
    const { remoting, producer, errors } = await setUp({ topics: ['T', 'Missing'] })
    await settle()
    assert.deepEqual(
      [...new Set(remoting.requestsOf(RequestCode.HEART_BEAT).map(({ address }) => address))],
      ['a:10911']
    )
    assert.match(String(errors), /topic Missing/)
    await producer.shutdown()
  })
})
