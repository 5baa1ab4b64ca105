/** A consumer through real connections to a broker whose answers to pulls are wrong: no offset is lost, and no message. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  ProtocolError,
  PushConsumer,
  type PushConsumerOptions,
  compressBody,
  decodeRecord,
  encodeRecord
} from '../../../ts/index.js'
import type { NativeFrame } from '../../../ts/native.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { untilNothingWaits, waitingBodies } from '../../support/addon.js'
import '../../support/background-errors.js'
import { FakeCluster, reply } from '../../support/fakes/fake-server.js'
import { range, recordsAt } from '../../support/fakes/records.js'
import { until } from '../../support/until.js'

const FIRST_OFFSET = 100

/** A consumer of the topic `T`, both queues from offset 100; `onPull` answers the pulls of queue 0, the others are held. */
async function setUp(
  onPull: (request: NativeFrame, count: number) => Buffer | undefined,
  options: Partial<PushConsumerOptions> = {}
) {
  const cluster = await FakeCluster.start('a')
  const reports: { error: Error; doing: string }[] = []
  const bodies: string[] = []
  const consumer = new PushConsumer({
    namesrvAddr: cluster.nameServerAddress,
    consumerGroup: 'cg',
    pullTimeDelayMillsWhenException: 5,
    onError: (error, doing) => reports.push({ error, doing }),
    ...options
  })
  consumer.subscribe('T')
  consumer.registerMessageListener(messages => void bodies.push(...messages.map(message => message.body.toString())))
  const pulls: NativeFrame[] = []
  const { scripts } = cluster
  scripts.set(38, (request, socket) =>
    socket.write(reply(request, { body: Buffer.from(JSON.stringify({ consumerIdList: [consumer.clientId] })) }))
  )
  scripts.set(14, (request, socket) => socket.write(reply(request, { extFields: { offset: String(FIRST_OFFSET) } })))
  scripts.set(11, (request, socket) => {
    if (!ofQueue0(request)) return
    if (request.extFields['maxMsgBytes'] === '1') {
      // The probe of the message before the first offset.
      socket.write(found(request, [record(FIRST_OFFSET - 1, 'consumed')]))
      return
    }
    pulls.push(request)
    const answer = onPull(request, pulls.length)
    if (answer !== undefined) socket.write(answer)
  })
  await consumer.start()
  return {
    cluster,
    reports,
    bodies,
    pulls,
    consumer,
    /** Offsets of queue 0 that the broker was given. */
    committed: () =>
      cluster.requests
        .filter(request => request.code === RequestCode.UPDATE_CONSUMER_OFFSET && ofQueue0(request))
        .map(offsetToCommit),
    async [Symbol.asyncDispose]() {
      await consumer.shutdown()
      await cluster[Symbol.asyncDispose]()
    }
  }
}

function ofQueue0({ extFields }: NativeFrame): boolean {
  return extFields['topic'] === 'T' && extFields['queueId'] === '0'
}

function offsetToCommit({ extFields }: NativeFrame): string | undefined {
  return extFields['commitOffset']
}

function found(request: NativeFrame, records: readonly Buffer[], first = FIRST_OFFSET): Buffer {
  const next = String(first + records.length)
  const extFields = { suggestWhichBrokerId: '0', nextBeginOffset: next, minOffset: '0', maxOffset: next }
  return reply(request, { extFields, body: Buffer.concat(records) })
}

/** The record of a message at an offset of queue 0; in the commit log it lies at the same offset. */
function record(offset: number, body: string | Buffer, sysFlag = 0): Buffer {
  const fields = decodeRecord(recordsAt([offset]))
  return encodeRecord({ ...fields, topic: 'T', queueId: 0, physicalOffset: offset, sysFlag, body: Buffer.from(body) })
}

describe('a consumer whose broker answers a pull', () => {
  for (const code of [0, 19, 20, 21]) {
    it(`with ${code} but without offsets reports that, and asks for the same offset again`, async () => {
      await using setting = await setUp((request, count) => (count <= 2 ? reply(request, { code }) : undefined))
      const { consumer, pulls, reports, committed } = setting
      await until('it has asked again, twice', () => pulls.length >= 3, { everyMs: 5 })
      await consumer.shutdown()
      assert.deepEqual(
        pulls.map(({ extFields }) => extFields['queueOffset']),
        ['100', '100', '100']
      )
      assert.equal(reports.length, 2)
      assert.ok(reports[0]!.error instanceof ProtocolError)
      assert.match(
        reports[0]!.error.message,
        new RegExp(`responded to a pull with code ${code}, but without .*nextBeginOffset`)
      )
      assert.deepEqual(
        committed().filter(offset => offset !== '100'),
        []
      )
    })
  }

  it('with a message that it has already sent reports that, and delivers it once', async () => {
    const records = [record(100, 'first'), record(101, 'second')]
    await using setting = await setUp((request, count) =>
      count <= 2 ? found(request, records.slice(0, count)) : undefined
    )
    const { bodies, reports } = setting
    await until('the second is delivered', () => bodies.includes('second'), { everyMs: 5 })
    assert.deepEqual(bodies, ['first', 'second'])
    assert.match(reports[0]!.error.message, /returned 1 messages from before the requested offset/)
  })

  it('with bodies that do not inflate gets the others, and makes dead letters of those', async () => {
    const text = compressBody('ZLIB', Buffer.from('compressed'))
    await using setting = await setUp((request, count) => {
      const records = [
        record(100, 'before'),
        record(101, 'no zlib', 0x301),
        record(102, text, 0x301),
        record(103, text, 0x701),
        record(104, 'behind')
      ]
      return count === 1 ? found(request, records) : undefined
    })
    const { cluster, consumer, pulls, reports, bodies, committed } = setting
    const copies = (): NativeFrame[] => cluster.requests.filter(request => request.code === RequestCode.SEND_MESSAGE_V2)
    const areDealtWith = (): boolean => pulls.length >= 2 && copies().length >= 2 && bodies.length >= 3
    await until('all are dealt with', areDealtWith, { everyMs: 5 })
    await consumer.shutdown()
    assert.equal(committed().at(-1), '105')
    assert.deepEqual(bodies, ['before', 'compressed', 'behind'])
    assert.equal(pulls[1]?.extFields['queueOffset'], '105')
    assert.deepEqual(
      copies().map(({ extFields: { b: topic, f: sysFlag, j: attempts, l: limit } }) => [
        topic,
        sysFlag,
        attempts,
        limit
      ]),
      [0x301, 0x701].map(sysFlag => ['%RETRY%cg', String(sysFlag), '3', '2'])
    )
    const [report, ...others] = reports
    assert.deepEqual(others, [])
    assert.ok(report!.error instanceof ProtocolError)
    assert.match(
      report!.error.message,
      /topic=T, brokerName=a, queueId=0\] .*101: malformed Zlib data: .*; 103: unknown compression type 7 in the sysFlag$/
    )
  })
})

const bodyAt = (offset: number): string => String(offset).padEnd(10_000)

async function assertReceives(bodies: readonly string[], offsets: readonly number[]): Promise<void> {
  await until('all are delivered', () => bodies.length >= offsets.length, { everyMs: 5 })
  assert.deepEqual(bodies.map(Number), offsets)
  await untilNothingWaits()
}

describe('a consumer whose broker sends a response of several chunks', () => {
  const OFFSETS = range(FIRST_OFFSET, 30)
  const recordsFrom = (first: number): Buffer[] => OFFSETS.slice(first - FIRST_OFFSET).map(at => record(at, bodyAt(at)))

  /** The broker responds from the requested offset on. `spoil` may change the records of its first response. */
  function setUpSpoiled(spoil: (records: Buffer[]) => unknown, options?: Partial<PushConsumerOptions>) {
    return setUp((request, count) => {
      const first = Number(request.extFields['queueOffset'])
      const records = recordsFrom(first)
      if (count === 1) spoil(records)
      return records.length === 0 ? undefined : found(request, records, first)
    }, options)
  }

  // With seven records in a chunk, these are the first of a chunk and one in the middle.
  for (const index of [14, 17]) {
    it(`keeps the messages before a malformed record at ${index}, and asks for that again`, async () => {
      await using setting = await setUpSpoiled(records => records[index]!.writeInt32BE(0, 4))
      await assertReceives(setting.bodies, OFFSETS)
      assert.equal(setting.pulls[1]!.extFields['queueOffset'], String(FIRST_OFFSET + index))
    })
  }

  it('delivers all but a body that does not inflate', async () => {
    await using setting = await setUpSpoiled(records => (records[17] = record(117, 'no zlib', 0x301)))
    await assertReceives(setting.bodies, OFFSETS.toSpliced(17, 1))
    assert.match(setting.reports[0]!.error.message, /117: malformed Zlib data/)
  })

  it('delivers each message once if the response repeats earlier ones', async () => {
    await using setting = await setUp((request, count) =>
      count <= 2 ? found(request, recordsFrom(FIRST_OFFSET).slice(0, count * 15)) : undefined
    )
    await assertReceives(setting.bodies, OFFSETS)
    assert.match(setting.reports[0]!.error.message, /returned 15 messages from before the requested offset/)
  })

  it('frees a response that an RPC hook rejects, and asks again', async () => {
    let waitingAtRejection: number | undefined
    function doAfterResponse(_address: string, request: { code: number }): void {
      if (request.code !== RequestCode.PULL_MESSAGE || waitingAtRejection !== undefined || waitingBodies() < 2) return
      waitingAtRejection = waitingBodies()
      throw new Error('rejected')
    }
    await using setting = await setUpSpoiled(() => undefined, { rpcHook: [{ doBeforeRequest() {}, doAfterResponse }] })
    await assertReceives(setting.bodies, OFFSETS)
    assert.equal(setting.reports[0]!.error.message, 'rejected')
  })
})
