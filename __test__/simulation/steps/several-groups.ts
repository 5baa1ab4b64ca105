/** The disturbances of nodes that run several replica groups. */
import * as fc from 'fast-check'
import { Producer } from '../../../ts/index.js'
import { javaStringHash } from '../../../ts/message/java-hash.js'
import { clientOptions } from '../clients/options.js'
import { toInit } from '../clients/producers.js'
import type { SentMessage } from '../model/message.js'
import type { Subscriber } from '../model/subscriber.js'
import { SECOND } from '../model/time.js'
import { type Topic, isSameQueue } from '../model/topic.js'
import { sendsAreAccepted } from '../oracle/replicas.js'
import { catalogsAgree, groupsAreInSync, routedMaster } from '../oracle/several-groups.js'
import { Violation } from '../oracle/violation.js'
import type { Node } from '../system/several-groups.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { SENDS, withSends } from './disturbances.js'
import { confirm, drain, startBroker, stopBroker } from './recovery.js'
import { send, track } from './sends.js'
import { TOPIC, deleteTopic, ensureTopic } from './topics.js'
import { whileDeleting } from './whole-answers.js'

const HOW = fc.constantFrom('kill', 'kill', 'stop')

async function takeDown(world: World, node: Node, how: 'kill' | 'stop'): Promise<void> {
  if (how === 'stop') return stopBroker(world, node)
  world.trace.log(`${node} dies`)
  node.markStopped()
  // First, so that a dead broker acknowledges nothing.
  for (const link of node.links) link.cut()
  await world.wait.during('a kill', node.process.request({ command: 'killBroker' }))
}

/** Starts the nodes that are down, and waits until they have caught up. */
export async function startAllNodes(world: World): Promise<void> {
  for (const node of world.nodes.machines) if (!node.isRunning) await startBroker(world, node)
  await groupsAreInSync(world)
}

/** Leaves a group without a master. The others may fail over, because its master's node restarts. */
async function takeAway(world: World, broker: string, how: 'kill' | 'stop'): Promise<void> {
  const { admin, model, nodes, trace, wait } = world
  nodes.preventElections(broker)
  await wait.until('available', 0, async () => {
    const { replicas } = await admin.replicas.get(broker)
    return replicas.some(({ alive }) => alive) ? `the controller takes a replica of ${broker} for alive` : ''
  })
  // The controller may have elected another replica while it lost them one by one.
  await wait.until('available', 0, async () => {
    const node = nodes.nodeAt(broker, await routedMaster(world, broker))
    if (node === undefined) return ''
    await takeDown(world, node, how)
    await startAllNodes(world)
    return `${broker} still has a master`
  })
  model.masterChanged()
  trace.count('away', broker)
  await sendsAreAccepted(world)
}

/** Creates or deletes a consumer group without members. */
async function setGroup(world: World, group: string, settings: { retryMaxTimes: number } | undefined): Promise<void> {
  const [{ groups }, brokers] = [world.admin, world.nodes.serving]
  await confirm(world, `changing group ${group}`, async () => {
    const exists = (await Promise.all(brokers.map(broker => groups.config(group, broker)))).some(Boolean)
    if (settings !== undefined && !exists) await groups.create(group, settings)
    // Without `brokers` it needs all masters.
    if (settings === undefined && exists) await groups.delete(group, { brokers })
  })
  world.model.confirmed.set(`group ${group}`, settings)
}

/**
 * An invisible time that ends uses an attempt, so a message can arrive only to become a dead letter. The audits after
 * the replica group's return check that it has become one, and for a reason.
 */
function lacks(subscriber: Subscriber, message: SentMessage): boolean {
  return !subscriber.of(message).succeeded && subscriber.deliveryLimitAt < message.id
}

/** Needs every consumer group to run, but no audit, which would need all masters. */
async function messagesFlow(world: World, topic: string): Promise<void> {
  const { model, wait } = world
  const sent = await wait.retry(`sending to ${topic}`, async () => {
    const messages = await send(world, 'plain', 6, { topic })
    if (messages.some(({ fate }) => fate !== 'required')) throw new Error('a send is not acknowledged')
    return messages
  })
  await wait.until('delivered', SECOND / 10, () =>
    model.subscribers
      .flatMap(each => sent.filter(message => lacks(each, message)).map(message => `${each} lacks ${message}`))
      .join('\n')
  )
}

/** A producer that has never seen all groups stores a key where the others do, or not at all. */
async function keysStayHome(world: World, { name, readQueues }: Topic): Promise<void> {
  const { cluster, model, nodes, trace, wait } = world
  const options = { ...clientOptions(cluster, trace, 'newcomer'), producerGroup: 'newcomer', sendMsgTimeout: 400 }
  const producer = await world.start(() => new Producer(options))
  const queues = nodes.brokers.flatMap(brokerName =>
    Array.from({ length: readQueues }, (_, queueId) => ({ brokerName, queueId }))
  )
  const sends = queues.map(async (_, at) => {
    const message = model.createMessage({ topic: name })
    message.key = `home-${at}`
    await track(world, message, producer.send(toInit(message)))
    const home = queues[Math.abs(javaStringHash(message.key) % queues.length)]!
    if (message.position && !isSameQueue(message.position, home)) throw new Violation('home', String(message))
  })
  await wait.during('a send', Promise.all(sends))
  await producer.shutdown()
}

export const SEVERAL_GROUPS_STEPS = {
  /** The node with a group's master goes down. Unless it `returnsAtOnce`, that lasts until the next disturbance. */
  nodeOutage: step(
    6,
    fc.record({ masterOf: INDEX, how: HOW, returnsAtOnce: fc.boolean(), sends: SENDS }),
    async (world, { masterOf, how, returnsAtOnce, sends }) => {
      const { model, nodes } = world
      await startAllNodes(world)
      const { node } = nodes.masters.get(pick(nodes.brokers, masterOf)!)!
      const outage = () =>
        withSends(world, sends, async () => {
          await takeDown(world, node, how)
          if (returnsAtOnce) await startBroker(world, node)
        })
      await whileDeleting(world, outage, async () => {
        model.masterChanged()
        await sendsAreAccepted(world)
      })
    }
  ),

  handOverGroup: step(4, fc.record({ of: INDEX, to: INDEX, sends: SENDS }), async (world, args) => {
    const { admin, nodes, wait } = world
    await startAllNodes(world)
    const broker = pick(nodes.brokers, args.of)!
    const slaves = nodes.machines.filter(node => node !== nodes.masters.get(broker)!.node)
    const to = pick(slaves, args.to)!.addressOf(broker)
    await withSends(world, args.sends, async () => {
      await wait.retry('a hand-over', () => admin.replicas.handOver(broker, { to }))
    })
  }),

  /** While a group has no master, a topic changes, one consumer group replaces another, and the other groups serve. */
  groupAway: step(
    6,
    fc.record({ which: INDEX, how: HOW, topic: TOPIC, change: fc.constantFrom('create', 'delete', 'recreate') }),
    async (world, { which, how, topic: name, change }) => {
      const { model, nodes } = world
      const [oldGroup, newGroup] = [`spare-${model.next()}`, `spare-${model.next()}`]
      await startAllNodes(world)
      const topic = await ensureTopic(world, name)
      await send(world, 'plain', topic.queues.length, { topic: name })
      await drain(world)
      if (change === 'create') await deleteTopic(world, topic)
      await setGroup(world, oldGroup, { retryMaxTimes: 1 })

      await takeAway(world, pick(nodes.brokers, which)!, how)
      if (change !== 'create') {
        await keysStayHome(world, topic)
        await deleteTopic(world, topic)
      }
      // Another number of queues shows when the group has replaced its topic.
      if (change !== 'delete') await ensureTopic(world, name, topic.readQueues === 2 ? 3 : 2)
      await setGroup(world, oldGroup, undefined)
      await setGroup(world, newGroup, { retryMaxTimes: 2 })
      for (const each of model.topics.keys()) await messagesFlow(world, each)

      world.trace.log('the group returns')
      nodes.preventElections(undefined)
      // A message that it stored before it has copied a deletion would keep the old topic.
      await catalogsAgree(world)
      await sendsAreAccepted(world)
    }
  )
}
