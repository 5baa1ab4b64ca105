/** One job queue for the tests of what all groups of workers promise, with a POP group or a lite group behind it. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { MessageExt, MessageState, PushConsumerOptions, Server, ServerOptions } from '../../../ts/index.js'
import { Admin, LiteTopicConsumer, PushConsumer, VirtualClock, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { DAY_MS, HOUR_MS } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

export const TOPIC = 'Jobs'
export const GROUP = 'workers'

type Run = (job: MessageExt, context: { readonly signal?: AbortSignal }) => unknown
type WorkerOptions = Pick<PushConsumerOptions, 'consumeThreadMax' | 'onError' | 'retry' | 'rpcHook'>

/** All that differs between the kinds of group. */
export interface GroupKind {
  readonly topic: object
  readonly group: object
  /** What a longer back-off is cut to. */
  readonly maxWaitMs: number
  fieldsOf(tenant: string): object
  worker(
    options: WorkerOptions & { namesrvAddr: string; consumerGroup: string; mqClientApiTimeout: number },
    registry: KillableRegistry,
    run: Run
  ): PushConsumer | LiteTopicConsumer
}

export const GROUP_KINDS: Readonly<Record<string, GroupKind>> = {
  'a POP group': {
    topic: {},
    group: {},
    maxWaitMs: 12 * HOUR_MS,
    fieldsOf: () => ({}),
    worker(options, registry, run) {
      const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET'
      const worker = new PushConsumer({ ...options, consumeMode: 'POP', consumeFromWhere }, registry)
      worker.subscribe(TOPIC, '*', run)
      return worker
    }
  },
  'a lite group': {
    topic: LITE_PARENT,
    group: { liteParent: TOPIC, liteMode: 'wildcard' },
    maxWaitMs: 3 * DAY_MS,
    fieldsOf: tenant => ({ liteTopic: tenant }),
    worker(options, registry, run) {
      const worker = new LiteTopicConsumer({ ...options, topic: TOPIC }, registry)
      worker.eachMessage(run)
      return worker
    }
  }
}

interface QueueOptions {
  /** The names of further brokers. */
  readonly brokers?: readonly string[]
  readonly config?: ServerOptions['config']
}

/** A job such as `a0` is for the tenant `a`. Its key is its name. */
export async function startJobQueue(kind: GroupKind, { brokers = [], config }: QueueOptions = {}) {
  const [directory, clock, events] = [new TemporaryDirectory(), new VirtualClock(), new Array<string>()]
  const ports = await freePorts()
  const startFirst = (): Promise<Server> =>
    startServer({
      dataDir: join(directory.path, 'data'),
      ...ports,
      metricsPort: 0,
      clock,
      config,
      onEvent: line => events.push(line)
    })
  let server = await startFirst()
  const namesrvAddr = server.nameServerAddress
  const others = await Promise.all(
    brokers.map(brokerName => startServer({ nameServers: [namesrvAddr], clock, config: { brokerName } }))
  )
  const admin = new Admin({ namesrvAddr, mqClientApiTimeout: LONG_MS })
  await admin.start()
  const declare = () =>
    admin.apply({ topics: { [TOPIC]: { queues: 1, ...kind.topic } }, groups: { [GROUP]: kind.group } })
  await declare()
  const producer = await startProducer(server, { sendMsgTimeout: LONG_MS })
  const workers: (PushConsumer | LiteTopicConsumer)[] = []
  /** Each call of any worker, as the job's name and the attempts that it has used. */
  const calls: string[] = []
  return {
    admin,
    producer,
    clock,
    events,
    calls,
    declare,
    /** Returns the broker of the last job. */
    async add(...jobs: string[]): Promise<string> {
      let brokerName = ''
      for (const job of jobs) {
        const sent = await producer.send({ topic: TOPIC, keys: job, body: job, ...kind.fieldsOf(job.slice(0, -1)) })
        brokerName = sent.messageQueue.brokerName
      }
      return brokerName
    },
    async startWorker(run: Run = () => {}, options: WorkerOptions = {}) {
      const registry = new KillableRegistry()
      const common = { namesrvAddr, consumerGroup: GROUP, instanceName: `worker${workers.length}` }
      const worker = kind.worker({ ...common, mqClientApiTimeout: LONG_MS, ...options }, registry, (job, context) => {
        calls.push(`${String(job.body)} ${job.reconsumeTimes}`)
        return run(job, context)
      })
      workers.push(worker)
      await worker.start()
      return Object.assign(worker, { kill: () => registry.kill(worker) })
    },
    reaches: (job: string, state: MessageState) =>
      until(`${job} is ${state}`, async () => {
        const [status] = await admin.messages.status(TOPIC, { key: job }, { group: GROUP })
        return status?.state === state && status
      }),
    /** Lets the broker's time pass until the condition holds. */
    passUntil: (what: string, stepMs: number, condition: () => unknown) =>
      until(what, () => (clock.advance(stepMs), condition())),
    /** The sum of the group's samples of a metric `rocketmq_consumer_…_messages`. */
    async messages(metric: 'lag' | 'expired'): Promise<number> {
      const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
      const isOwn = (line: string) => line.startsWith(`rocketmq_consumer_${metric}_messages`) && line.includes(GROUP)
      const samples = page.split('\n').filter(isOwn)
      assert.notEqual(samples.length, 0)
      return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
    },
    logStart: async () => Number((await admin.brokers.runtime(server.brokerAddress))['commitLogMinOffset']),
    async restart(): Promise<void> {
      await server.shutdown()
      server = await startFirst()
      await until('the admin has reconnected', () => admin.topics.stats(TOPIC))
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([...workers, producer, admin].map(client => client.shutdown()))
      await Promise.all(others.map(other => other.shutdown()))
      await server.shutdown()
      directory[Symbol.dispose]()
    }
  }
}

export type JobQueue = Awaited<ReturnType<typeof startJobQueue>>
