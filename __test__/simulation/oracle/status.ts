/** Compares `admin.messages.status()` with what the listeners have done. */
import type { MessageState } from '../../../ts/index.js'
import type { Subscriber } from '../model/subscriber.js'
import type { Entry, QueueLog } from '../model/topic.js'
import type { Mode, World } from '../world.js'

/** For each group, because a status takes several requests. */
const SAMPLES = 12

/** Needs an audit just before, and groups that have caught up and then left. */
export async function wrongStatuses(world: World): Promise<string[]> {
  const problems = []
  for (const subscriber of world.model.subscribers.filter(each => each.canRetry)) {
    for (const { entry, queue, states } of samples(world, subscriber)) {
      const { message } = entry
      const id = entry.msgId
      const [status] = await world.admin.messages.status(queue.topic, { id }, { group: subscriber.group })
      world.trace.count(`status ${status?.state}`, `of ${message.id} in ${subscriber}`)
      if (status !== undefined && states.includes(status.state)) continue
      problems.push(`${message} is ${states.join(' or ')} in ${subscriber}, but reads ${JSON.stringify(status)}`)
    }
  }
  return problems
}

/** Those that have failed most, and then the latest. */
function samples({ model, mode }: World, subscriber: Subscriber) {
  const failures = ({ message }: Entry): number => subscriber.of(message).failures
  return [...model.topics.values()]
    .flatMap(topic => topic.queues.flatMap(queue => queue.live.map(entry => ({ topic, queue, entry }))))
    .filter(({ topic, entry }) => topic.messages.filter(each => each === entry.message).length === 1)
    .map(({ queue, entry }) => ({ queue, entry, states: statesOf(subscriber, queue, entry, mode) }))
    .filter(({ states }) => states.length > 0)
    .sort((a, b) => failures(b.entry) - failures(a.entry) || b.entry.message.id - a.entry.message.id)
    .slice(0, SAMPLES)
}

/** Empty if the model cannot tell. A finished message is `unknown` once retention has removed the traces of that time. */
function statesOf(subscriber: Subscriber, queue: QueueLog, entry: Entry, mode: Mode): MessageState[] {
  const { message } = entry
  const { deadLetters, hasPopped } = subscriber
  const { succeeded, failures, replayedAt, retryExcused, retryLost } = subscriber.of(message)
  // Delivery is at least once: a lost acknowledgement or a failover can leave a delivery that no member has got yet.
  const mayRepeat = hasPopped || failures > 0 || mode !== 'single'
  const repeated: MessageState[] = mayRepeat ? ['waiting', 'running', 'retrying'] : []
  if (subscriber.unfinished(queue).includes(entry)) return mayRepeat ? repeated : ['waiting']
  if (retryLost && !succeeded) return ['unknown', 'dead', ...repeated]
  if (replayedAt > 0 || retryExcused) return []
  if (deadLetters.messages.includes(message)) return succeeded ? [] : ['dead', 'unknown', ...repeated]
  return succeeded && deadLetters.unread === 0 ? ['done', 'unknown', ...repeated] : []
}
