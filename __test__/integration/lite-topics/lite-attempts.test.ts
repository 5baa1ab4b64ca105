/** Which message of a lite topic loses an attempt when its member restarts or crashes. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { RPCHook, Server } from '../../../ts/index.js'
import { startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { DELIVERY_LIMIT, LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { bodies, numbers, setUp, take } from '../../support/checks/lite-topics.js'
import { until } from '../../support/until.js'
import { WITHOUT_TURNS } from '../helpers/without-turns.js'

allowInFile(OUTAGE)

const WILDCARD = { 'lite.sub.wildcard': 'true' }

/** Runs a member in another process, which dies in the call for the message with this body. */
async function crashAt(poison: string, options: object): Promise<void> {
  const program = `const consumer = new (require(process.argv[1]).LiteTopicConsumer)(JSON.parse(process.argv[2]))
    consumer.eachMessage(({ body }) => void (String(body) === '${poison}' && process.kill(process.pid, 'SIGKILL')))
    consumer.start()`
  const given = JSON.stringify({ ...options, invisibleTimeMs: 2_000 })
  await once(execFile(process.execPath, ['-e', program, join(__dirname, '../../../ts/index.js'), given]), 'exit')
}

describe('the attempts of a lite message', { concurrency: true }, () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  it('add up over members that shut down during its back-off', async () => {
    await using t = await setUp(server)
    await t.send('a', 'bad', 'good')
    const [calls, pauses]: [string[], number[]] = [[], [1, 3_600_000, 3_600_000]]
    const retry = { attempts: 4, backoff: () => pauses.shift()! }
    // Without turns the member does the wait, and its shutdown ends it.
    const own = { retry, onError: allow(LISTENER_FAILURE), rpcHook: WITHOUT_TURNS }
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), ...own }
    for (const count of [2, 3, 5]) {
      await using _ = await startConsumer(options, ({ body, reconsumeTimes }) => {
        calls.push(`${body} ${reconsumeTimes}`)
        if (String(body) === 'bad') throw new Error('no good')
      })
      await until(`${count} calls have ended`, () => calls.length >= count)
    }
    assert.deepEqual(calls, ['bad 0', 'bad 1', 'bad 2', 'bad 3', 'good 0'])
  })

  it('cost no wait for acknowledgements while nothing has crashed', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(63))
    let acks = 0
    const rpcHook: RPCHook = {
      doBeforeRequest: (_address, { code }) => void (acks += Number(code === RequestCode.ACK_MESSAGE)),
      doAfterResponse() {}
    }
    const acksBefore: number[] = []
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), rpcHook }
    await using _ = await startConsumer(options, () => void acksBefore.push(acks))
    await until('all are consumed', () => acksBefore.length === 63)
    assert.ok(new Set(acksBefore).size < 32, acksBefore.join())
  })

  it('are used by both crashes that it causes in the middle of a batch', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(40))
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), retry: { attempts: 2 } }
    for (let run = 0; run < 2; run++) await crashAt('25', options)
    const calls: string[] = []
    await using consumer = await startConsumer(
      { ...options, onError: allow(DELIVERY_LIMIT) },
      ({ body, reconsumeTimes }) => {
        calls.push(`${body} ${reconsumeTimes}`)
      }
    )
    await until('the last has come', () => calls.includes('39 0'))
    assert.deepEqual(
      calls,
      numbers(14).map(at => `${26 + +at} 0`)
    )
    assert.deepEqual(bodies(await take(1, { ...t.at, topic: consumer.deadLetterTopic })), ['25'])
  })

  it('are not used by a crash whose cause never shows again', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(40))
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), retry: { attempts: 1 } }
    await crashAt('25', options)
    const calls: string[] = []
    await using _ = await startConsumer(options, ({ body }) => void calls.push(String(body)))
    await until('the last has come', () => calls.includes('39'))
    assert.deepEqual(calls.slice(-15), numbers(40).slice(25))
    assert.equal(await t.admin.messages.countDeadLetters(options.consumerGroup).catch(() => 0), 0)
  })
})
