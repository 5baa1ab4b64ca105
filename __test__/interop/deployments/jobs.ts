/** What POP consumers must do on the deployments that have POP, and on those that lack it. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PushConsumer, type RPCHook, SimpleConsumer, startGateway } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { allow } from '../../support/background-errors.js'
import { Cli } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { as } from '../../support/gateway.js'
import { worker } from '../../support/gateway-worker.js'
import { until } from '../../support/until.js'
import { type Deployment, PATIENT, prepareTopic } from './messaging.js'

/** Notes what a client asks about the jobs of a topic. */
function watch(topic: string) {
  const seen = { hasLongPoll: false, hasChange: false }
  const rpcHook: RPCHook = {
    doBeforeRequest(_, { code, extFields }) {
      if (extFields['topic'] !== topic) return
      if (code === RequestCode.POP_MESSAGE && Number(extFields['pollTime']) > 0) seen.hasLongPoll = true
      if (code === RequestCode.CHANGE_MESSAGE_INVISIBLETIME) seen.hasChange = true
    },
    doAfterResponse() {}
  }
  return { seen, rpcHook }
}

/** Defines the tests for a broker of 5.x. Topics and groups begin with `prefix`. */
export function itRunsJobs(prefix: string, deployment: () => Deployment): void {
  it('runs a job that arrives during a pause with its first attempt', async () => {
    const { at, topic, sending, consuming } = await prepareTopic(deployment(), `${prefix}Paused`)
    const { seen, rpcHook } = watch(topic)
    const retries: number[] = []
    await using producer = await startProducer(at, sending)
    await using consumer = new PushConsumer({
      ...consuming,
      consumeMode: 'POP',
      invisibleTimeMs: 15_000,
      retry: { attempts: 1 },
      rpcHook
    })
    consumer.subscribe(topic, '*', ({ reconsumeTimes }) => void retries.push(reconsumeTimes))
    await consumer.start()
    await until('a pop waits', () => seen.hasLongPoll)
    consumer.pause()
    await producer.send({ topic, body: 'charge' })
    await until('the job is renewed or handed back', () => seen.hasChange)
    consumer.resume()
    await until('the job has run', () => retries.length > 0)
    assert.deepEqual(retries, [0])
  })

  it('delivers a message to a SimpleConsumer, and over HTTP', async () => {
    const { at, topic, sending, consuming } = await prepareTopic(deployment(), `${prefix}Received`)
    await using producer = await startProducer(at, sending)
    await producer.send({ topic, body: 'charge' })
    await using consumer = new SimpleConsumer(consuming)
    consumer.subscribe(topic)
    await consumer.start()
    const message = await until('it arrives', async () => (await consumer.receive())[0])
    await consumer.ack(message)

    await using gateway = await startGateway({ ...PATIENT, namesrvAddr: at.nameServerAddress })
    const login = at.credentials && as(at.credentials.accessKey, at.credentials.secretKey)
    const { body, attempt } = await worker(gateway, topic, `${topic}Callers`, login).next()
    assert.deepEqual([String(message.body), body, attempt], ['charge', 'charge', 1])
  })
}

/** Defines the test for a deployment without POP. @param reason what its errors say */
export function itRefusesPop(prefix: string, deployment: () => Deployment, reason: RegExp): void {
  it('refuses workers, a SimpleConsumer, receiving over HTTP and consume --post, and says why', async () => {
    const { at, topic, consuming } = await prepareTopic(deployment(), `${prefix}NoPop`)
    const onError = allow(reason)
    const refusal = { code: 'RMQ_NOT_SUPPORTED', message: reason }

    await using jobs = new PushConsumer({ ...consuming, consumeMode: 'POP', onError })
    jobs.subscribe(topic, '*', () => undefined)
    await assert.rejects(jobs.start(), refusal)

    await using simple = new SimpleConsumer({ ...consuming, onError })
    simple.subscribe(topic)
    await assert.rejects(simple.start(), refusal)

    await using gateway = await startGateway({ ...PATIENT, namesrvAddr: at.nameServerAddress, onError })
    const { body } = await worker(gateway, topic, topic).poll()
    assert.deepEqual([body.code, body.retryable], ['not-supported', false])

    await using command = new Cli(['consume', '-t', topic, '-g', topic, '--post', gateway.url], {
      NAMESRV_ADDR: at.nameServerAddress,
      ROCKETMQ_WEBHOOK_SECRET: `whsec_${Buffer.alloc(32).toString('base64')}`
    })
    assert.equal(await command.exited(), 1)
    assert.match(command.stderr, reason)
  })
}
