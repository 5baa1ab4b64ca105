/** Sends that are repeated: by the producer because a response was lost, and by the application with a deduplication id. */
import * as fc from 'fast-check'
import { toInit } from '../clients/producers.js'
import type { SentMessage } from '../model/message.js'
import { Violation } from '../oracle/violation.js'
import { DEDUPLICATION_WINDOW_MS } from '../system/settings.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { repairDisk } from './recovery.js'
import { SEND_STEPS, track } from './sends.js'
import { ensureTopic } from './topics.js'
import { WAITING_STEPS } from './waiting.js'

/** Drops the connections to the master once it has responded to what `send` sends. */
async function losingResponses({ cluster, model }: World, send: () => Promise<void> | void): Promise<void> {
  const { link } = cluster.master
  const held = link.holdSendResponses()
  const sent = send()
  // A send that is refused, or has no response, ends by itself.
  await Promise.race([held, Promise.allSettled([sent])])
  link.dropConnections()
  link.passSendResponses()
  // The responses to pops are lost with them, and a client does not report every failure of an outage.
  for (const subscriber of model.subscribers) subscriber.popLostAt = model.next()
  await sent
}

function withLostResponses<Args>({ args, run }: ReturnType<typeof step<Args>>) {
  return step(2, args, (world, chosen) => losingResponses(world, () => run(world, chosen)))
}

async function sendAgain(world: World, original: SentMessage): Promise<void> {
  const { model, trace, wait } = world
  const { topic } = original.spec
  await ensureTopic(world, topic)
  const earlier = model.messagesOf({ name: topic }).filter(each => each.deduplicationId === original.deduplicationId)
  const message = model.createMessage({ topic })
  message.deduplicationId = original.deduplicationId!
  const sent = (await world.producers.plain()).send(toInit(message))
  const result = await wait.during(
    'a send',
    sent.catch(() => undefined)
  )
  const stored = earlier.filter(({ fate }) => fate === 'required' || fate === 'optional')
  if (result?.duplicate !== true) {
    const isInWindow = ({ sentAt }: SentMessage) => model.time.mostSince(sentAt) < DEDUPLICATION_WINDOW_MS - MARGIN_MS
    const first = stored.find(each => each.fate === 'required' && !each.mayBeForgotten && isInWindow(each))
    if (result !== undefined && first !== undefined) throw new Violation('once', `${message} repeats ${first}`)
    return track(world, message, sent)
  }
  trace.count('duplicate', String(message))
  message.fate = 'cancelled'
  // An id also outlives a queue that was drained and removed.
  if (result.messageQueue.queueId >= model.topics.get(topic)!.readQueues) return
  if (world.cluster.diskFaults.some(({ operation }) => operation === 'read')) await repairDisk(world)
  // The response promises what that of the first copy would have.
  const body = await wait.retry('reading the first copy', async () => {
    const { messageQueue, queueOffset } = result
    for await (const each of world.admin.messages.readRange(messageQueue, queueOffset, queueOffset.add(1)))
      return each.body
    // An id outlives its message, unless that was purged before any group had received it.
    if (queueOffset.lt(await world.admin.offsets.min(messageQueue))) return undefined
    throw new Error(`there is no first copy of ${message} at offset ${queueOffset}`)
  })
  if (body === undefined) return
  const first = stored.find(each => each.bytes.equals(body))
  if (first === undefined || model.time.leastSince(first.acknowledgedAt) > DEDUPLICATION_WINDOW_MS + MARGIN_MS) {
    if (first?.fate !== 'optional') throw new Violation('stored', `${message} is new, but was taken for a duplicate`)
  }
  if (first.fate === 'optional') await track(world, first, sent)
}

/** The clocks of replicas also flow with real time. */
const MARGIN_MS = 120_000

export const DUPLICATE_STEPS = {
  sendLosingResponses: withLostResponses(SEND_STEPS.send),
  timerLosingResponses: withLostResponses(WAITING_STEPS.sendTimer),
  transactionLosingResponses: withLostResponses(WAITING_STEPS.transaction),

  /** Repeats one of the latest ids, whatever has become of its send. */
  sendAgain: step(8, fc.record({ message: INDEX, losesResponse: fc.boolean() }), async (world, args) => {
    const identified = [...world.model.messages.values()].filter(
      each => each.deduplicationId !== undefined && !each.delay
    )
    const original = pick(identified.slice(-6), args.message)
    if (original === undefined) return
    await (args.losesResponse ? losingResponses(world, () => sendAgain(world, original)) : sendAgain(world, original))
  })
}
