/** The rules that hold eventually, once nothing disturbs the system. */
import type { SentMessage } from '../model/message.js'
import type { Subscriber } from '../model/subscriber.js'
import { SECOND } from '../model/time.js'
import type { Topic } from '../model/topic.js'
import type { World } from '../world.js'
import { audit } from './audit.js'
import { overdue } from './retention.js'
import { wrongStatuses } from './status.js'
import { type Rule, Violation } from './violation.js'

/** Audits until `problems` finds none. */
function converge(
  world: World,
  rule: Rule,
  tickMs: number,
  problems: () => string[] | Promise<string[]>
): Promise<void> {
  return world.wait.until(rule, tickMs, async () => {
    await audit(world)
    return (await problems()).slice(0, 3).join('\n')
  })
}

/** Nobody knows which messages expired unread, only how many. */
function beyond<T>(unread: number, missing: T[]): T[] {
  return missing.length > unread ? missing : []
}

/** Time passes slowly here, so that a message that is minutes late does not pass. */
export function dueMessagesAreStored(world: World): Promise<void> {
  const { model } = world
  const due = new Set([...model.messages.values()].filter(each => !each.transaction && each.overdueIn <= 0))
  // A failover meanwhile can postpone a delay level.
  const isDue = (message: SentMessage): boolean => due.has(message) && message.overdueIn <= 0
  return converge(world, 'stored', 100, () =>
    [...model.topics.values()].flatMap(topic => {
      const missing = model.notStored(topic).filter(message => message.fate === 'required' && isDue(message))
      return [...beyond(topic.unread, missing).map(message => `${message} is missing`), ...misplaced(world, topic)]
    })
  )
}

/** Needs an audit just before. */
export async function expiredMessagesAreGone(world: World): Promise<void> {
  const nowMs = world.model.time.reached.wall
  if (overdue(world, nowMs).length > 0) await converge(world, 'late', 100, () => overdue(world, nowMs))
}

function misplaced({ model }: World, topic: Topic): string[] {
  return model.messagesOf(topic).flatMap(message => {
    const { fate, position } = message
    const entry = position && topic.queue(position)?.entries.find(({ offset }) => offset === position.offset)
    return fate === 'required' && entry && entry.message !== message ? `${entry.message} replaced ${message}` : []
  })
}

/** Needs all delays to be over, and a transaction producer. Only a deleted topic is a reason to drop a message. */
export function nothingWaits(world: World): Promise<void> {
  const { model } = world
  return converge(world, 'stored', SECOND, () =>
    [...model.topics.values()].flatMap(topic => {
      const missing = model.notStored(topic)
      const orphaned = missing.filter(({ fate }) => fate === 'orphaned').slice(model.dropped.get(topic.name) ?? 0)
      const lost = beyond(topic.unread, [...missing.filter(({ fate }) => fate === 'required'), ...orphaned])
      return lost.map(message => `${message} is ${message.fate} and missing`)
    })
  )
}

function unconsumed({ model }: World, subscribers: readonly Subscriber[]): string[] {
  const queues = [...model.topics.values()].flatMap(topic => topic.queues)
  return subscribers.flatMap(subscriber =>
    queues.flatMap(queue =>
      subscriber.unfinished(queue).map(({ message, offset }) => `${subscriber} lacks ${message} at ${queue}:${offset}`)
    )
  )
}

export function queuesAreConsumed(world: World, subscribers: readonly Subscriber[]): Promise<void> {
  return converge(world, 'delivered', SECOND / 2, () => unconsumed(world, subscribers))
}

/** Well below the minute of a lock, and the two minutes for which a broker keeps a silent connection. */
const PROMPT_MS = 25 * SECOND

/** The servers' clocks do not run ahead here, which would end those waits early. An election excuses a delay. */
export function queuesAreReadPromptly(world: World, subscriber: Subscriber): Promise<void> {
  const [{ masterChangedAt }, endMs] = [world.model, performance.now() + PROMPT_MS]
  return converge(world, 'prompt', 20, () => {
    const missing = world.model.masterChangedAt === masterChangedAt ? unconsumed(world, [subscriber]) : []
    if (missing.length > 0 && performance.now() > endMs) throw new Violation('prompt', missing[0]!)
    return missing
  })
}

/** @param got the ids of the messages that a new group has received */
export function newGroupGets(world: World, sent: readonly SentMessage[], got: ReadonlySet<number>): Promise<void> {
  return converge(world, 'begun', SECOND / 10, () =>
    [...world.model.topics.values()]
      .flatMap(({ queues }) => queues.flatMap(({ live }) => live))
      .filter(({ message }) => sent.includes(message) && !got.has(message.id))
      .map(({ message }) => `the new group lacks ${message}`)
  )
}

/** @param sent while the members of the group had different filters */
export function deployedFilterGets(world: World, subscriber: Subscriber, sent: readonly SentMessage[]): Promise<void> {
  return converge(world, 'delivered', SECOND, () =>
    [...world.model.topics.values()]
      .flatMap(({ queues }) => queues.flatMap(({ live }) => live))
      .filter(({ message }) => sent.includes(message) && subscriber.of(message).deliveries === 0)
      .map(({ message }) => `${subscriber} lacks ${message}, which was sent while its filters differed`)
  )
}

export function retriesAreOver(world: World): Promise<void> {
  return converge(world, 'delivered', 3 * SECOND, () =>
    world.model.subscribers.flatMap(subscriber => {
      const { progress, retries, deadLetters } = subscriber
      const dead = new Set(deadLetters.messages)
      return [...progress]
        .flatMap(([message, { failures, succeeded, retryExcused, replayedAt, lastHandledAt }]) => {
          // A power cut can take an unacknowledged message that a listener has seen already.
          if (retryExcused || !world.model.topics.get(message.spec.topic)?.messages.includes(message)) return []
          if (replayedAt > lastHandledAt) return `${subscriber} lacks the replay of ${message}`
          return failures === 0 || succeeded || dead.has(message) ? [] : `${subscriber} lacks a retry of ${message}`
        })
        .slice(retries.unread + deadLetters.unread)
    })
  )
}

/** A member may have fetched the messages before they expired, in which case it has nothing to report. */
export function expiryIsReported(world: World): Promise<void> {
  const queues = [...world.model.topics.values()].flatMap(topic => topic.queues)
  return converge(world, 'delivered', SECOND, () =>
    world.model.subscribers.flatMap(subscriber =>
      queues
        .filter(queue => !subscriber.expiryReports.has(String(queue)))
        .flatMap(queue => subscriber.expired.get(queue) ?? [])
        .filter(({ message }) => subscriber.of(message).lastHandledAt === 0)
        .filter(({ message }) => !subscriber.isPop || subscriber.popLostAt < message.id)
        .map(({ message }) => `${subscriber} did not report that ${message} expired`)
    )
  )
}

export function producersAreHealthy(world: World): Promise<void> {
  return converge(world, 'healthy', SECOND, async () => {
    const reports = await Promise.all(world.producers.running.map(producer => producer.health()))
    return reports.flatMap(({ healthy, error }) => (healthy ? [] : String(error)))
  })
}

export function statusesMatch(world: World): Promise<void> {
  return converge(world, 'status', 3 * SECOND, () => wrongStatuses(world))
}

/**
 * For groups that have caught up, or had when their last member left. A longer tick causes one election after another,
 * and each renews the locks of a member that has died.
 */
export function lagMatches(world: World, subscribers: readonly Subscriber[]): Promise<void> {
  return converge(world, 'lag', SECOND, async () => {
    const problems = []
    for (const subscriber of subscribers) {
      const members = world.members.filter(member => member.subscriber === subscriber && member.isRunning)
      const reports = []
      for (const { client, name } of members) {
        await client!.commit?.()
        const { queues } = await client!.consumer.health()
        reports.push(...queues.map(({ messageQueue, lag }) => ({ by: name, queue: messageQueue, lag })))
      }
      for (const topic of subscriber.isBroadcast ? [] : world.model.topics.keys()) {
        const { queues } = await world.admin.groups.lag(subscriber.group, { topic })
        reports.push(...queues.map(({ queue, lag }) => ({ by: 'Admin', queue, lag: lag.toNumber() })))
      }
      for (const { by, queue, lag } of reports) {
        const log = world.model.topics.get(queue.topic)?.queue(queue)
        if (log === undefined) continue
        const expected = log.end - (subscriber.unfinished(log)[0]?.offset ?? log.end)
        if (lag !== expected) problems.push(`${by} reports lag ${lag} of ${subscriber} in ${log}, not ${expected}`)
      }
    }
    return problems
  })
}
