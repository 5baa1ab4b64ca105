/** The message at which an orderly group is stuck, and how it becomes a dead letter. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { BLOCKING_PROPERTY } from '../../../ts/client/blocking.js'
import { Admin, NotSupportedError, PushConsumer, type RPCHook, type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import {
  PickyConsumer,
  REASON,
  blockedAt,
  checkGivesUpOneKey,
  checkGivesUpWhileStopped,
  deadLettersOf,
  fillQueue
} from '../../support/checks/stuck-groups.js'
import { cli } from '../../support/cli.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { until } from '../../support/until.js'

function writeBatch(messages: readonly { body: Buffer }[]): void {
  if (messages.some(({ body }) => String(body) === 'bad')) throw new Error(REASON)
}

describe('a message that blocks an orderly group', () => {
  let server: Server
  let admin: Admin
  let namesrvAddr: string

  before(async () => {
    server = await startServer()
    namesrvAddr = server.nameServerAddress
    admin = new Admin({ namesrvAddr })
    await admin.start()
  })

  after(async () => {
    await admin?.shutdown()
    await server?.shutdown()
  })

  const run = async (...words: string[]): Promise<string> => {
    await using command = cli(...words, '-n', namesrvAddr)
    await command.exited()
    return command.stdout + command.stderr
  }

  const orderlyConsumer = (consumerGroup: string): PushConsumer =>
    new PushConsumer({
      namesrvAddr,
      consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      suspendCurrentQueueTimeMillis: 50,
      onError: allow(LISTENER_FAILURE)
    })

  it('is given up by its member, and only its key goes on', () => checkGivesUpOneKey(admin, namesrvAddr, 'Keyed'))

  it('is given up without members if it is the next', () => checkGivesUpWhileStopped(admin, namesrvAddr, 'Stopped'))

  it('is named by doctor, with a command that lets its queue go on', async () => {
    const [, stuck] = await fillQueue(admin, 'Queued', ['first', 'bad', 'behind'])
    await using picky = await PickyConsumer.start(namesrvAddr, 'Queued', { orderly: true })
    await blockedAt(admin, 'Queued')
    const said = (await run('doctor', '-g', 'Queued', '--seconds', '1')).replaceAll(/\s+/g, ' ')
    assert.match(
      said,
      new RegExp(
        `stuck at message ${stuck!.msgId} \\(bad\\) at offset 1 .* blocks its queue; last error: Error: ${REASON}`
      )
    )
    assert.doesNotMatch(said, /then become dead letters/)
    assert.match(await run('messages', 'blocking', '-g', 'Queued'), /\nQueued +\S+:0 +1 +bad +\d+ +Error: the tax/)
    const place = /messages give-up -g Queued (-t Queued --queue \S+ --offset 1)/.exec(said)![1]!.split(' ')
    assert.match(await run('messages', 'show', ...place), /\nbad\n\nGROUP +STATE\nQueued +RETRYING/)
    assert.match(
      await run('messages', 'show', ...place.slice(0, -1), '3'),
      /no message at offset 3: it has the offsets 0 to 2/
    )
    assert.match(await run('messages', 'give-up', '-g', 'Queued', ...place), /confirm with --yes/)
    assert.deepEqual(picky.done, ['first'])
    assert.match(await run('messages', 'give-up', '-g', 'Queued', ...place, '--yes'), /is a dead letter/)
    await until('the queue goes on', () => picky.done.length === 2)
    assert.equal((await admin.groups.blocking('Queued')).total, 0)
  })

  it('is no dead letter if it has only failed with its batch', async () => {
    const [innocent] = await fillQueue(admin, 'Batched', ['innocent', 'bad'])
    await using consumer = new PushConsumer({
      namesrvAddr,
      consumerGroup: 'Batched',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      suspendCurrentQueueTimeMillis: 30_000,
      onError: allow(LISTENER_FAILURE)
    })
    consumer.subscribeBatches('Batched', '*', writeBatch, { orderly: true, maxMessages: 2, maxWaitMs: 1_000 })
    await consumer.start()
    await until('the batch has failed', async () => (await admin.groups.blocking('Batched')).total === 1)
    assert.equal(await admin.messages.giveUp(innocent!, 'Batched'), 'done')
    assert.equal(await admin.messages.countDeadLetters('Batched'), 0)
  })

  it('becomes a dead letter only when its running attempt has failed', async () => {
    const [stuck] = await fillQueue(admin, 'Slow', ['bad', 'behind'])
    await using consumer = orderlyConsumer('Slow')
    const [bodies, attempt] = [[] as string[], Promise.withResolvers<void>()]
    const handle = async ({ body }: { body: Buffer }): Promise<void> => {
      if (bodies.push(String(body)) === 2) await attempt.promise
      if (String(body) === 'bad') throw new Error(REASON)
    }
    consumer.subscribe('Slow', '*', handle, { orderly: true })
    await consumer.start()
    await until('the second attempt runs', () => bodies.length === 2)
    assert.equal(await admin.messages.giveUp(stuck!, 'Slow'), 'pending')
    assert.deepEqual(bodies, ['bad', 'bad'])
    attempt.resolve()
    assert.equal((await deadLettersOf(admin, 'Slow')).length, 1)
    await until('the queue goes on', () => bodies.at(-1) === 'behind')
    assert.deepEqual(bodies, ['bad', 'bad', 'behind'])
  })

  it('is named and given up by the broker in an orderly pop', async () => {
    await using own = await startServer({ grpcPort: 0, clock: 'virtual' })
    await using operator = new Admin({ namesrvAddr: own.nameServerAddress })
    await operator.start()
    await operator.groups.create('Fifo', { consumeMessageOrderly: true })
    const [stuck, behind] = await fillQueue(operator, 'Fifo', ['bad', 'behind'])
    using sdk = new GrpcClient(own.grpcAddress!)
    await sdk.call('Heartbeat', { group: { name: 'Fifo' }, clientType: 'SIMPLE_CONSUMER' })
    const receive = async (): Promise<string[]> => (await sdk.receive('Fifo', 'Fifo', { batchSize: 1 })).bodies
    for (let attempt = 0; attempt < 3; attempt++) {
      assert.deepEqual(await receive(), ['bad'])
      await own.clock.advance(31_000)
    }
    const [found] = await blockedAt(operator, 'Fifo')
    assert.deepEqual([found!.msgId, found!.attempts, found!.blocks], [stuck!.msgId, 3, 'queue'])
    await assert.rejects(operator.messages.giveUp(behind!, 'Fifo'), /does not block group Fifo/)
    assert.equal(await operator.messages.giveUp(stuck!, 'Fifo'), 'dead')
    assert.deepEqual(await receive(), ['behind'])
    const letters = await deadLettersOf(operator, 'Fifo')
    assert.deepEqual(
      letters.map(({ body, failure }) => [String(body), failure?.name]),
      [['bad', 'GivenUp']]
    )
  })

  it('is not sent to a member that would consume it instead', async () => {
    const [stuck] = await fillQueue(admin, 'Older', ['bad'])
    await using _ = await PickyConsumer.start(namesrvAddr, 'Older', { orderly: true })
    await blockedAt(admin, 'Older')
    const codes: number[] = []
    const rpcHook: RPCHook = {
      doBeforeRequest: (_address, { code }) => void codes.push(code),
      doAfterResponse(_address, _request, { body }) {
        const at = body.indexOf(BLOCKING_PROPERTY)
        if (at >= 0) body.write('X', at)
      }
    }
    await using misled = new Admin({ namesrvAddr, rpcHook })
    await misled.start()
    assert.match((await misled.groups.blocking('Older')).unknown.join(), /report no attempts/)
    await assert.rejects(misled.messages.giveUp(stuck!, 'Older'), {
      name: NotSupportedError.name,
      message: /stop the group's consumers, repeat this/
    })
    assert.ok(!codes.includes(RequestCode.CONSUME_MESSAGE_DIRECTLY))
  })
})
