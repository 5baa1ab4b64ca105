/** A store directory that changes hands between Apache's broker and ours while popped messages are in flight. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Producer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { rawCommand } from '../support/clients/raw-command.js'
import { updateTopic } from '../support/clients/topics.js'
import { TemporaryDirectory } from '../support/owned.js'
import { NativeNameServer, NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { ApacheBroker } from './helpers/apache-server.js'

allowInFile(OUTAGE)

const [POP, ACK, CHANGE_INVISIBLE_TIME] = [200_050, 200_051, 200_053]
const BROKER_NAME = 'broker-moved'
const HOUR_MS = 3_600_000

interface Job {
  readonly text: string
  readonly visibleAtMs: number
  readonly fields: Record<string, string>
}

/** Pops one message of the topic `Moved`. The handle is valid only for a first delivery. */
async function pop(port: number, invisibleTime: number, order = false): Promise<Job | undefined> {
  const queue = { consumerGroup: order ? 'orderly' : 'workers', topic: 'Moved', queueId: '0' }
  const request = { maxMsgNums: '1', invisibleTime: String(invisibleTime), pollTime: '0', bornTime: '0', initMode: '0' }
  const { code, extFields, body } = await rawCommand(port, POP, { ...queue, ...request, order: String(order) })
  if (code === 210) return undefined
  assert.equal(code, 0)
  const { popTime, reviveQid, startOffsetInfo } = extFields!
  const offset = startOffsetInfo!.split(' ')[2]!
  const extraInfo = [offset, popTime, invisibleTime, reviveQid, 0, BROKER_NAME, 0, offset].join(' ')
  const text = /<([a-z ]+)>/.exec(body.toString('latin1'))![1]!
  return { text, visibleAtMs: Number(popTime) + invisibleTime, fields: { ...queue, offset, extraInfo } }
}

async function settle(port: number, code: number, job: Job, more = {}): Promise<void> {
  assert.equal((await rawCommand(port, code, { ...job.fields, ...more })).code, 0)
}

describe('a store directory with popped messages in flight', { concurrency: true }, () => {
  const handovers = [
    ["goes on in ours when it was Apache's", ApacheBroker, NativeServer],
    ["goes on in Apache's when it was ours", NativeServer, ApacheBroker]
  ] as const
  for (const [what, First, Second] of handovers) {
    it(what, async () => {
      using directory = new TemporaryDirectory()
      await using nameServer = await NativeNameServer.start()
      const properties = { brokerName: BROKER_NAME, timerFlushIntervalMs: 1000 }
      const options = { storeDirectory: directory.path, nameServerPort: nameServer.port, properties }

      await using first = await First.start(options)
      await updateTopic(first.port, { topic: 'Moved', perm: 6, queues: 1 })
      await using producer = new Producer({
        namesrvAddr: nameServer.address,
        producerGroup: 'site',
        sendMsgTimeout: 10_000
      })
      await producer.start()
      for (const text of ['long', 'acked', 'renewed', 'expires', 'new']) {
        await producer.send({ topic: 'Moved', body: `<${text}>` })
      }
      await producer.shutdown()
      const take = (ms: number, order = false) => until('a message is popped', () => pop(first.port, ms, order))
      const long = await take(HOUR_MS)
      await settle(first.port, ACK, await take(12_000))
      await settle(first.port, CHANGE_INVISIBLE_TIME, await take(12_000), { invisibleTime: String(HOUR_MS) })
      const expires = await take(15_000)
      const inOrder = await take(HOUR_MS, true)
      await first.stop()

      await using second = await Second.start(options)
      assert.equal(await pop(second.port, HOUR_MS, true), undefined)
      await settle(second.port, ACK, inOrder)
      assert.equal((await pop(second.port, HOUR_MS, true))?.text, 'acked')

      const texts: string[] = []
      const untilPopped = (text: string) =>
        until(
          `"${text}" is popped`,
          async () => {
            const job = await pop(second.port, HOUR_MS)
            if (job) texts.push(job.text)
            return job?.text === text
          },
          { timeoutMs: 90_000 }
        )
      await untilPopped('expires')
      assert.ok(Date.now() >= expires.visibleAtMs)
      // The handle of the other broker works, and whatever was due before this has come by then.
      await settle(second.port, CHANGE_INVISIBLE_TIME, long, { invisibleTime: '1000' })
      await untilPopped('long')
      assert.deepEqual(texts.toSorted(), ['expires', 'long', 'new'])
    })
  }
})
