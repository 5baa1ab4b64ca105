/** Messages that wait at the broker. */
import * as fc from 'fast-check'
import { decide, toInit } from '../clients/producers.js'
import { DELIVERY_SLACK_MS } from '../model/message.js'
import { DAY, HOUR, MINUTE, SECOND } from '../model/time.js'
import { Violation } from '../oracle/violation.js'
import { delayOfLevel } from '../system/settings.js'
import { INDEX, NO_ARGS, pick, step } from './define.js'
import { MESSAGE, track } from './sends.js'
import { ensureTopic } from './topics.js'

/** More checks than Apache's broker allows. */
const OUTAGE_CHECKS = 20

/**
 * `undecidedFor` counts the local transaction and then the checks. During an outage of the database, Java's client
 * answers "unknown" for a listener that throws.
 */
const DOUBT = fc.constantFrom<{ undecidedFor: number; checks?: 'throw' | 'hang' }>(
  { undecidedFor: 0 },
  { undecidedFor: 1 },
  { undecidedFor: 2 },
  { undecidedFor: 3, checks: 'hang' },
  { undecidedFor: OUTAGE_CHECKS, checks: 'throw' },
  { undecidedFor: OUTAGE_CHECKS }
)

export const WAITING_STEPS = {
  sendDelayed: step(
    7,
    fc.record({ level: fc.constantFrom(1, 3, 5, 14, 18), message: MESSAGE }),
    async (world, { level, message: spec }) => {
      await ensureTopic(world, spec.topic)
      const producer = await world.producers.plain()
      const message = world.model.createMixedMessage(spec)
      const ms = delayOfLevel(world.cluster.settings, level)
      message.delay = { minMs: ms, maxMs: ms, level }
      const sent = producer.send({ ...toInit(message), delayTimeLevel: level })
      await world.wait.during('a send', track(world, message, sent))
    }
  ),

  sendTimer: step(
    9,
    fc.record({
      by: fc.constantFrom('delayMs', 'delayTimeSec', 'deliverAt'),
      ms: fc.constantFrom(3 * SECOND, MINUTE, 20 * MINUTE, 5 * HOUR, 2.5 * DAY),
      message: MESSAGE
    }),
    async (world, { by, ms, message: spec }) => {
      await ensureTopic(world, spec.topic)
      const producer = await world.producers.plain()
      const message = world.model.createMixedMessage(spec)
      message.delay = { minMs: ms, maxMs: ms }
      if (message.id % 2 === 1) message.deduplicationId = `id-${message.id}`
      const due = new Date(message.sentAt.wall + ms)
      const deliverAt = message.id % 3 === 0 ? Temporal.Instant.fromEpochMilliseconds(due.getTime()) : due
      const value = { delayMs: ms, delayTimeSec: ms / SECOND, deliverAt }[by]
      await world.wait.during('a send', track(world, message, producer.send({ ...toInit(message), [by]: value })))
    }
  ),

  recall: step(4, fc.record({ timer: INDEX }), async (world, { timer }) => {
    const { model, producers, wait, trace } = world
    const waiting = [...model.messages.values()].filter(each => each.fate === 'required' && each.earliestIn > 0)
    const message = pick(
      waiting.filter(each => each.recallHandle),
      timer
    )
    if (message === undefined) return
    const producer = await producers.plain()
    message.fate = 'optional'
    const recall = producer.recallMessage(message.spec.topic, message.recallHandle!)
    const [{ status }] = await wait.during('a recall', Promise.allSettled([recall]))
    // A message that is due at that moment may still arrive.
    if (status === 'rejected' || message.earliestIn <= DELIVERY_SLACK_MS) return
    message.fate = 'cancelled'
    trace.count('recalled', `${message.id}`)
    if (message.deduplicationId === undefined) return
    await ensureTopic(world, message.spec.topic)
    const again = model.createMessage({ topic: message.spec.topic })
    again.deduplicationId = message.deduplicationId
    const sent = producer.send(toInit(again))
    await wait.during('a send', track(world, again, sent))
    trace.count('sent after a recall', `${again.id}`)
    if ((await sent.catch(() => undefined))?.duplicate)
      throw new Violation('stored', `the recalled ${message} still holds its id`)
  }),

  transaction: step(
    7,
    fc.record({ commits: fc.constantFrom(true, true, false), doubt: DOUBT, message: MESSAGE }),
    async (world, { commits, doubt, message: spec }) => {
      await ensureTopic(world, spec.topic)
      const producer = await world.producers.transactional()
      const message = world.model.createMixedMessage(spec)
      message.transaction = { commits, ...doubt, asked: 0, decided: false }
      if (!commits) message.fate = 'cancelled'
      const sent = producer.sendMessageInTransaction(toInit(message), () => decide(message))
      await world.wait.during('a send', track(world, message, sent))
    }
  ),

  stopTransactionProducer: step(3, NO_ARGS, ({ wait, producers }) =>
    wait.during('a shutdown', producers.stopTransactional())
  )
}
