/** The steps of the mode `masters`. Each is one fault from its beginning to its end, while a service keeps sending. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { MAX_ABSENCE_MS } from '../../../ts/route/topic-route-data.js'
import { queueOfOrderingKey } from '../../../ts/route/ordering-key.js'
import { KEYED_WAYS, SendLoop, UNKEYED_WAYS } from '../clients/send-loop.js'
import { SERVICE_TOPIC } from '../clients/service.js'
import { dueMessagesAreStored } from '../oracle/convergence.js'
import { checkStoredInOrder } from '../oracle/links.js'
import { type Allowance, checkKeysStayed, routesAreWhole, sendsFlow, serviceReceives } from '../oracle/masters.js'
import type { Machine } from '../system/machine.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { startBroker, stopBroker } from './recovery.js'
import { TOPIC_STEPS } from './topics.js'

/** Enough for sends without a key to get to every master, unless they avoid one. */
const ROUNDS_IN_FAULT = 6
/** Each lasts nearly a timeout if the master hangs, and finding its silence may take two of those. */
const SETBACKS_UNTIL_AVOIDED = 3
/** Refusals are quick, so these are a few seconds, far less than the 30 between two periodic lookups. */
const SETBACKS_UNTIL_REFRESHED = 25
const MIN_ABSENCE_MS = 4500

interface Fault {
  /** The master that serves nobody meanwhile. */
  readonly away?: Machine
  /** An operator changes the writable queues, which moves keys by design. */
  readonly movesKeys?: boolean
  begin(): Promise<unknown> | void
  end?(): Promise<unknown> | void
}

function allowanceOf({ away, movesKeys }: Fault): Allowance {
  return ({ key }) => {
    if (key === undefined) return away === undefined ? 0 : SETBACKS_UNTIL_AVOIDED
    if (key.queue.brokerName === away?.name) return Infinity
    return movesKeys ? SETBACKS_UNTIL_REFRESHED : 0
  }
}

/** For each way to send, one loop without a key, and one with a new key of each master. */
async function startLoops(world: World): Promise<SendLoop[]> {
  const { cluster, model, service, wait } = world
  const queues = await wait.retry('a lookup', async () => {
    const found = await service.producer.fetchPublishMessageQueues(SERVICE_TOPIC)
    if (cluster.brokers.every(name => found.some(({ brokerName }) => brokerName === name))) return found
    throw new Error('the route lacks a master')
  })
  const keyOf = (broker: string) => {
    for (;;) {
      const name = `key-${model.next()}`
      const queue = queueOfOrderingKey(queues, name)
      if (queue.brokerName === broker) return { name, queue }
    }
  }
  return [
    ...UNKEYED_WAYS.map(way => new SendLoop(world, way)),
    ...KEYED_WAYS.flatMap(way => cluster.brokers.map(broker => new SendLoop(world, way, keyOf(broker))))
  ]
}

/** @returns the milliseconds from the beginning of the fault until all sends flow again */
async function sendThrough(world: World, loops: readonly SendLoop[], fault: Fault): Promise<number> {
  const allowed = allowanceOf(fault)
  const away = fault.away?.name
  const free = loops.filter(({ key }) => key === undefined || key.queue.brokerName !== away)
  // The first sends open connections and create files, which says nothing about the fault.
  await sendsFlow(world, loops, 1, () => Infinity)
  for (const { setbacks } of loops) setbacks.length = 0
  const began = performance.now()
  world.trace.log('the fault begins')
  await fault.begin()
  await sendsFlow(world, free, ROUNDS_IN_FAULT, allowed)
  if (away !== undefined) {
    // The absence outlasts a timeout, so that some sends fail.
    await sleep(Math.max(0, began + MIN_ABSENCE_MS - performance.now()))
    const sent = free.flatMap(({ messages }) => messages)
    const readable = sent.filter(({ position }) => position !== undefined && position.brokerName !== away)
    await serviceReceives(world, readable)
  }
  world.trace.log('the fault ends')
  await fault.end?.()
  await routesAreWhole(world)
  await sendsFlow(world, loops, 2, allowed)
  return performance.now() - began
}

async function runFault(world: World, fault: Fault): Promise<void> {
  const { model, service, trace, wait } = world
  const loops = await startLoops(world)
  const stop = () => Promise.all(loops.map(loop => loop.stop()))
  // A run that has failed does not wait for the sends in flight.
  const faultMs = await sendThrough(world, loops, fault).finally(() => void stop())
  const wasAwayTooLong = fault.away !== undefined && faultMs > MAX_ABSENCE_MS
  await wait.during('a send', stop())

  await dueMessagesAreStored(world)
  const topic = model.topics.get(SERVICE_TOPIC)!
  const keyed = loops.flatMap(({ key, messages }) => (key === undefined ? [] : messages))
  checkStoredInOrder(topic, keyed)
  if (wasAwayTooLong) trace.count('keys excused', `${fault.away} was away too long`)
  // Clients learn of added queues only by their periodic lookup, which would move the keys of a later step.
  if (fault.movesKeys || wasAwayTooLong) return service.stop()
  checkKeysStayed(topic, loops)
  await serviceReceives(world, topic.messages)
}

const ARGS = fc.record({ index: INDEX, clients: fc.constantFrom('same', 'same', 'new', 'polling') })

function faultStep(weight: number, faultOf: (world: World, index: number) => Fault) {
  return step(weight, ARGS, async (world, { index, clients }) => {
    const { service } = world
    await routesAreWhole(world)
    if (clients !== 'same') await service.stop()
    if (!service.isRunning) await service.start(clients === 'polling')
    await runFault(world, faultOf(world, index))
  })
}

function restartStep(stop: (world: World, machine: Machine) => Promise<unknown>) {
  return faultStep(2, (world, index) => {
    const away = pick(world.cluster.machines, index)!
    const end = async (): Promise<void> => {
      await startBroker(world, away)
      world.model.masterChanged()
    }
    return { away, begin: () => stop(world, away), end }
  })
}

export const MASTERS_STEPS = {
  restartMaster: restartStep(stopBroker),

  killMaster: restartStep(({ wait }, machine) => {
    machine.markStopped()
    machine.link.cut()
    return wait.during('a kill', machine.process.request({ command: 'killBroker' }))
  }),

  /** It stays in the routes, as a frozen process does for two minutes. */
  hangMaster: faultStep(3, ({ cluster }, index) => {
    const away = pick(cluster.machines, index)!
    return { away, begin: () => away.link.hang(true), end: () => away.link.hang(false) }
  }),

  /** At a moment when the master has stored a message, and its producer does not know that. */
  resetConnections: faultStep(2, ({ cluster, wait }, index) => ({
    async begin() {
      const { link } = pick(cluster.machines, index)!
      await wait.during('the next send', link.holdSendResponses())
      for (const connection of link.connections()) connection.reset()
      link.passSendResponses()
    }
  })),

  /** It is not away, so its own keys have to keep flowing too. */
  busyMaster: faultStep(4, ({ masters }, index) => {
    const front = pick(masters.apacheFronts, index)!
    return { begin: () => void (front.isBusy = true), end: () => void (front.isBusy = false) }
  }),

  readOnlyMaster: faultStep(2, ({ admin, cluster, wait }, index) => {
    const { address } = pick(cluster.machines, index)!.link
    const permit = (brokerPermission: string) =>
      wait.retry('setting the permission', () => admin.brokers.updateConfig(address, { brokerPermission }))
    return { movesKeys: true, begin: () => permit('4'), end: () => permit('6') }
  }),

  resizeTopic: faultStep(2, (world, index) => {
    const args = { topic: SERVICE_TOPIC, queues: pick([1, 2, 4] as const, index)!, remove: false }
    return { movesKeys: true, begin: () => TOPIC_STEPS.resize.run(world, args) }
  }),

  restartNameServer: faultStep(2, ({ masters }, index) => {
    const link = pick(masters.nameServers, index)!
    return { begin: () => masters.killNameServer(link), end: () => masters.startNameServer(link) }
  }),

  hangEitherNameServer: faultStep(2, ({ cluster }, index) => {
    const link = pick(cluster.nameServers, index)!
    return { begin: () => link.hang(true), end: () => link.hang(false) }
  })
}
