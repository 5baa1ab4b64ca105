/** What an operator does during a fault. Its topics are not part of the model. */
import { RouteError } from '../../../ts/index.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'
import { brokerHas, createTopic, deleteUntilDone } from './topics.js'

/** Runs a fault during which a topic is deleted. `recover` ends when all brokers serve again. */
export async function whileDeleting(
  world: World,
  fault: () => Promise<void>,
  recover: () => Promise<void>
): Promise<void> {
  const topic = `Doomed${world.model.next()}`
  await createTopic(world, topic, 1)
  world.model.confirmed.delete(`topic ${topic}`)
  const [first] = await Promise.all([Promise.allSettled([world.admin.topics.delete(topic)]), fault()])
  await recover()
  if (first[0].status === 'rejected') {
    world.trace.count('deletion repeated', String(first[0].reason))
    await deleteUntilDone(world, topic)
  }
  if (await world.wait.retry('looking for a topic', () => brokerHas(world, topic)))
    throw new Violation('whole', `topic ${topic} has outlived its deletion`)
}

/** While a master is down, no answer about one of its topics may pass for the whole. */
export async function answersNameAbsent(
  { admin, trace, wait }: World,
  topic: string,
  brokerName: string
): Promise<void> {
  const calls = { stats: admin.topics.stats(topic), groups: admin.topics.groups(topic) }
  const outcomes = await wait.during('asking about a topic', Promise.allSettled(Object.values(calls)))
  for (const [at, name] of Object.keys(calls).entries()) {
    const outcome = outcomes[at]!
    if (outcome.status === 'fulfilled') throw new Violation('whole', `${name} of ${topic} lacks ${brokerName}`)
    if (outcome.reason instanceof RouteError && outcome.reason.reason === 'notFound')
      throw new Violation('whole', String(outcome.reason))
    trace.count('answer refused', String(outcome.reason))
  }
}
