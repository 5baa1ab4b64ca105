/** A group stays away for longer than the default retention. Its topic is not part of the model. */
import { randomBytes } from 'node:crypto'
import * as fc from 'fast-check'
import { MessageQueue, PushConsumer } from '../../../ts/index.js'
import { clientOptions } from '../clients/options.js'
import { FILLER_TOPIC } from '../clients/producers.js'
import { DAY, HOUR, SECOND } from '../model/time.js'
import { followElections, sendsAreAccepted } from '../oracle/replicas.js'
import { LOG_FILE_BYTES, RETENTION_MS } from '../system/settings.js'
import type { World } from '../world.js'
import { step } from './define.js'
import { handOver, replicaIn } from './failovers.js'
import { calm } from './life.js'
import { confirm, passTime, startBroker, stopBroker } from './recovery.js'

const MESSAGES = 6

const ABSENCE = fc.record({
  mode: fc.constantFrom('PULL', 'POP'),
  /** Whether the group is known by its declaration alone, or by a member that it once had. */
  isDeclared: fc.boolean(),
  days: fc.constantFrom(4, 20),
  changesMaster: fc.boolean()
})

/** An empty value gives the brokers the default, which the other steps would wait too long for. */
async function setReservedTime({ admin, cluster, wait }: World, fileReservedTime: string): Promise<void> {
  for (const { link } of cluster.machines)
    await wait.retry('a change of settings', () => admin.brokers.updateConfig(link.address, { fileReservedTime }))
}

/** Lets the log lose all that it has now. */
async function outliveLog(world: World, days: number): Promise<void> {
  const { admin, wait } = world
  const producer = await world.producers.plain()
  const queue = new MessageQueue(FILLER_TOPIC, 'broker', 0)
  const fill = () =>
    wait.retry('a send', () => producer.send({ topic: FILLER_TOPIC, body: randomBytes(LOG_FILE_BYTES / 5) }, queue))
  const { queueOffset } = await fill()
  for (let sent = 0; sent < 6; sent++) await fill()
  await passTime(world, days * DAY, 4)
  // A file with waiting or popped messages may be kept for an hour.
  await wait.until('available', HOUR / 6, async () => {
    const min = await wait.retry('a request', () => admin.offsets.min(queue))
    return min.gt(queueOffset) ? '' : 'an expired log file is not deleted'
  })
}

async function changeMaster(world: World): Promise<void> {
  if (world.mode === 'replicated') {
    await handOver(world, replicaIn(world, 'slave'))
    await world.wait.retry('asking the controller', () => followElections(world))
    world.model.masterChanged()
  } else {
    await stopBroker(world, world.cluster.master)
    await startBroker(world, world.cluster.master)
  }
  await sendsAreAccepted(world)
}

export const ABSENCE_STEPS = {
  groupStaysAway: step(2, ABSENCE, async (world, { mode, isDeclared, days, changesMaster }) => {
    const { admin, cluster, model, trace, wait } = world
    await calm(world)
    await setReservedTime(world, '')
    for (const { retention } of model.topics.values()) retention.hasOutlivedLog = true
    const topic = `Away${model.next()}`
    const group = `of-${topic}`
    const got = new Set<string>()
    const join = (): Promise<PushConsumer> =>
      world.start(() => {
        const options = { ...clientOptions(cluster, trace, group), consumerGroup: group, consumeMode: mode }
        const consumer = new PushConsumer(options)
        consumer.subscribe(topic, '*', ({ body }) => void got.add(body.toString()))
        return consumer
      })
    const receives = (bodies: readonly string[]): Promise<void> =>
      wait.until('kept', SECOND / 10, () =>
        bodies.flatMap(body => (got.has(body) ? [] : `${group} lacks ${body}`)).join('\n')
      )
    const producer = await world.producers.plain()
    const send = (body: string) => wait.retry('a send', () => producer.send({ topic, body }))
    const declaration = {
      topics: { [topic]: { queues: 2 } },
      groups: isDeclared ? { [group]: { topics: [topic] } } : {}
    }
    await confirm(world, `declaring ${topic}`, async () => void (await admin.apply(declaration)))
    if (!isDeclared) {
      const member = await join()
      await send('first')
      await receives(['first'])
      await wait.during(`the shutdown of ${group}`, member.shutdown())
    }

    const bodies = Array.from({ length: MESSAGES }, (_, index) => `waiting-${index}`)
    for (const body of bodies) await send(body)
    await outliveLog(world, days)
    if (changesMaster) await changeMaster(world)
    const member = await join()
    await receives(bodies)

    await wait.during(`the shutdown of ${group}`, member.shutdown())
    await setReservedTime(world, String(RETENTION_MS / HOUR))
  })
}
