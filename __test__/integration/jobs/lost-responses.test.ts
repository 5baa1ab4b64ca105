/** The broker carries a request out, its response is lost, and the broker restarts. No job runs twice for that. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NameServer, PushConsumer, type PushConsumerInit, startServer } from '../../../ts/index.js'
import type { NativeFrame } from '../../../ts/native.js'
import { LISTENER_FAILURE, NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { gateway, numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { isFailure, loseResponses } from '../../support/lost-responses.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND, LISTENER_FAILURE)

const JOBS = numbered('job', 5)

class LossyProxy extends TcpProxy {
  isChosen: (request: NativeFrame) => boolean = () => false
  lost = 0

  protected override intercept(connection: Connection): void {
    loseResponses(
      connection,
      request => this.isChosen(request),
      () => this.lost++
    )
  }
}

/** A broker behind a proxy, with the jobs in its topic. */
async function setUp(stack: AsyncDisposableStack) {
  const { address: nameServerAddress } = stack.use(await NameServer.start({ port: 0 }))
  const { path: dataDir } = stack.use(new TemporaryDirectory())
  const proxy = stack.use(await new LossyProxy().listen())
  async function start() {
    const server = await startServer({
      dataDir,
      nameServers: [nameServerAddress],
      config: { advertisedPort: proxy.port }
    })
    proxy.target = Number(server.brokerAddress.split(':')[1])
    return server
  }
  let server = await start()
  stack.defer(async () => void (await server.shutdown()))
  const admin = stack.use(await startAdmin({ nameServerAddress }))
  const producer = stack.use(await startProducer({ nameServerAddress }, { sendMsgTimeout: 30_000 }))
  await sendTexts(producer, 'Mails', JOBS)
  return {
    proxy,
    /** Restarts the broker once it has lost a response for each job. */
    async restart(): Promise<void> {
      await until('the responses are lost', () => proxy.lost >= JOBS.length)
      proxy.isChosen = () => false
      proxy.target = 0
      await server.shutdown()
      server = await start()
    },
    newWorker: (options: Partial<PushConsumerInit>) =>
      stack.use(
        new PushConsumer({
          namesrvAddr: nameServerAddress,
          consumerGroup: 'mailer',
          consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
          ...options
        })
      ),
    untilFinished: () => until('the group has no lag', async () => (await admin.groups.lag('mailer')).lag.isZero())
  }
}

for (const consumeMode of ['POP', 'PULL'] as const) {
  it(`a failed job has one retry although the response to its failure is lost: ${consumeMode}`, async () => {
    await using stack = new AsyncDisposableStack()
    const { proxy, restart, newWorker, untilFinished } = await setUp(stack)
    // A retry in the process would come after 5 seconds, and so before the broker's.
    const worker = newWorker({ consumeMode, retry: { backoff: 7_000 } })
    const retried: string[] = []
    const failed = new WeakSet<object>()
    let fromBroker = 0
    worker.subscribe('Mails', '*', mail => {
      if (mail.reconsumeTimes === 0) {
        failed.add(mail)
        throw new Error('the mail server is busy')
      }
      retried.push(String(mail.body))
      if (!failed.has(mail)) fromBroker++
    })
    proxy.isChosen = isFailure
    await worker.start()
    await restart()

    await until('the broker has delivered its retries', () => fromBroker >= JOBS.length)
    await untilFinished()
    assert.deepEqual(retried.toSorted(), JOBS)
  })
}

it('a job that succeeds is not redelivered although the response to its renewal was lost', async () => {
  await using stack = new AsyncDisposableStack()
  const { proxy, restart, newWorker, untilFinished } = await setUp(stack)
  const worker = newWorker({ consumeMode: 'POP', invisibleTimeMs: 10_000 })
  const calls: string[] = []
  const finish = gateway()
  worker.subscribe('Mails', '*', async ({ body }) => {
    calls.push(String(body))
    await finish.passed
  })
  proxy.isChosen = ({ extFields }) => extFields['renews'] === 'true' && 'extraInfo' in extFields
  await worker.start()
  await until('the responses are lost', () => proxy.lost >= JOBS.length)
  finish.open()
  await restart()

  await untilFinished()
  assert.deepEqual(calls.toSorted(), JOBS)
})
