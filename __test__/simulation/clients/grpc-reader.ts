import { ResponseBody } from '../../../ts/admin/requests/response-body.js'
import { MessageQueue } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import type { SentMessage } from '../model/message.js'
import { SECOND } from '../model/time.js'
import { type QueueLog, Topic } from '../model/topic.js'
import { checkBody } from '../oracle/arrival.js'
import { readTopic } from '../oracle/read-topic.js'
import { followElections } from '../oracle/replicas.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'
import { FILLER_TOPIC } from './producers.js'

const GROUP = 'support'
/** Fewer than a dead letter of another group may have used. */
const ATTEMPTS = 2
export const GRPC_INVISIBLE_MS = 30 * SECOND

/** What the reader did with the messages of one incarnation of a topic. */
class Reading {
  /** An ack was sent for these, whether or not it arrived. */
  readonly acked = new Set<SentMessage>()
  readonly startedQueues = new Set<QueueLog>()
}

/** A gRPC consumer that receives only when a step says so, from topics and from the dead letters of other groups. */
export class GrpcReader {
  readonly readings = new Map<Topic, Reading>()
  readonly #deadLetters = new Topic(`%DLQ%${GROUP}`, ['broker'])
  readonly #deliveries = new Map<SentMessage, number>()
  /** Each may have used an attempt of any message. */
  #failedReceives = 0
  #receives = 0

  constructor(private readonly world: World) {}

  /** A gRPC client cannot ask to start at the first message, so an operator sets the offsets of new queues. */
  async start(topic: Topic): Promise<void> {
    const { admin, wait } = this.world
    if (!this.readings.has(topic)) this.readings.set(topic, new Reading())
    const { startedQueues } = this.readings.get(topic)!
    for (const log of topic.queues.filter(each => !startedQueues.has(each))) {
      await wait.retry(`starting group ${GROUP}`, async () => {
        const exists = (await admin.groups.config(GROUP, 'broker')) !== undefined
        await admin.groups[exists ? 'update' : 'create'](GROUP, { retryMaxTimes: ATTEMPTS - 1 })
        const queue = new MessageQueue(topic.name, 'broker', log.id)
        await admin.offsets.set(GROUP, queue, await admin.offsets.min(queue))
      })
      startedQueues.add(log)
    }
  }

  /** Acknowledges the first `acks` messages, and lets the invisible time of the others end. */
  async receive(topic: Topic, batchSize: number, acks: number): Promise<void> {
    const { model, trace, wait } = this.world
    using client = new GrpcClient(await wait.retry('finding the gRPC port', () => this.#address()), { clientId: GROUP })
    const fields = { batchSize, invisibleDuration: { seconds: GRPC_INVISIBLE_MS / SECOND } }
    const { code, messages } = await wait.during(
      'a receive',
      client.receive(topic.name, GROUP, fields).catch((error: Error) => ({ code: error.message, messages: [] }))
    )
    if (code !== 'OK' && code !== 'MESSAGE_NOT_FOUND') {
      this.#failedReceives++
      trace.log(`the reader cannot receive: ${code}`)
    }
    for (const [at, { body, systemProperties }] of messages.entries()) {
      const message = checkBody(model, body)
      if (topic.name !== message.spec.topic && !topic.name.startsWith('%DLQ%')) {
        throw new Violation('intact', `the reader got ${message} from topic ${topic.name}`)
      }
      trace.count('read over gRPC', `${message.id} of ${topic.name} in attempt ${systemProperties.deliveryAttempt}`)
      this.#deliveries.set(message, (this.#deliveries.get(message) ?? 0) + 1)
      if (at >= acks) continue
      this.readings.get(topic)!.acked.add(message)
      await wait.during('an ack', Promise.allSettled([client.ack(topic.name, GROUP, systemProperties.receiptHandle)]))
    }
  }

  /** The stored messages that it has neither acknowledged nor used up the attempts of. */
  unfinished(topic: Topic): SentMessage[] {
    const lost = this.world.model.lostRetries.get(GROUP) ?? []
    const finished = new Set([...this.readings.get(topic)!.acked, ...this.#deadLetters.messages, ...lost])
    return topic.queues.flatMap(({ live }) => live.map(({ message }) => message)).filter(each => !finished.has(each))
  }

  async checkDeadLetters(): Promise<void> {
    const { admin, wait } = this.world
    await wait.retry('reading dead letters', async () => {
      if (!(await admin.topics.list({ all: true })).includes(this.#deadLetters.name)) return
      // The model does not tell it of restarts.
      this.#deadLetters.markStale()
      await readTopic(this.world, this.#deadLetters, [])
    })
    for (const message of this.#deadLetters.messages) {
      const deliveries = this.#deliveries.get(message) ?? 0
      if (deliveries + this.#failedReceives >= ATTEMPTS) continue
      throw new Violation('attempts', `${message} is a dead letter of group ${GROUP} after ${deliveries} attempts`)
    }
  }

  /** That of each healthy replica in turn. It has another port after each start, which it registers as its filter server. */
  async #address(): Promise<string> {
    const { remoting, cluster, mode } = this.world
    if (mode === 'replicated') await followElections(this.world)
    const healthy =
      mode === 'single' ? [] : this.world.replicas.machines.filter(each => this.world.replicas.isHealthy(each))
    const machine = healthy[this.#receives++ % healthy.length] ?? cluster.master
    const request = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic: FILLER_TOPIC } }
    const { body } = await remoting.invoke(cluster.nameServers[0].address, request, { timeoutMs: 10_000 })
    const [url] = ResponseBody.parse('the route', body).object('filterServerTable').texts(machine.link.address)
    if (url === undefined) throw new Error(`the route has no gRPC port of ${machine}`)
    return new URL(url).host
  }
}
