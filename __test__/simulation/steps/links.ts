/** Sends with ordering keys while the master's link is slow, long or breaks connections. Consumers use it too. */
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import type { MessageInit, Producer } from '../../../ts/index.js'
import { LINK_FAULTS, type LinkFault, type Transfer, progresses, strike } from '../../support/link-faults.js'
import type { LinkShape } from '../../support/network-link.js'
import { toInit } from '../clients/producers.js'
import { type BodySpec, SMALL_BODY } from '../model/body.js'
import type { SentMessage } from '../model/message.js'
import { dueMessagesAreStored } from '../oracle/convergence.js'
import { checkNoneFailed, checkStoredInOrder } from '../oracle/links.js'
import { sendsAreAccepted } from '../oracle/replicas.js'
import { MAX_MESSAGE_BYTES } from '../system/settings.js'
import type { World } from '../world.js'
import { pick, step } from './define.js'
import { makeWhole } from './outages.js'
import { confirm, repairDisk } from './recovery.js'
import { type Outcome, track } from './sends.js'
import { TOPIC, ensureTopic } from './topics.js'

const SEND_TIMEOUT_MS = 4_000
/** A machine that stands still for longer may be the cause of a timeout. */
const MAX_STALL_MS = SEND_TIMEOUT_MS / 4
const KEYS = 3
/** Single sends are spread out, so that some begin while earlier ones are lost or repeated. */
const SEND_INTERVAL_MS = 5
/** One of them is compressed. None gets smaller by that, so the bytes on the link are known. */
const BODIES: readonly BodySpec[] = [
  { kind: 'random', bytes: 3_000 },
  { kind: 'random', bytes: 12_000 },
  SMALL_BODY,
  { kind: 'random', bytes: 1_000 }
]

function stream(producer: Producer, messages: MessageInit[]): Promise<Outcome> {
  return pipeline(messages, producer.asWritable()).then(() => 'stored')
}

/** Each gives an outcome for each message. */
const SENDS = {
  stream: (producer, messages) => {
    const written = stream(producer, messages)
    return messages.map(() => written)
  },
  streamPerKey: (producer, messages) => {
    const withKeyOf = (first: MessageInit) => messages.filter(({ orderingKey }) => orderingKey === first.orderingKey)
    const written = messages.slice(0, KEYS).map(first => stream(producer, withKeyOf(first)))
    return messages.map((_, at) => pick(written, at)!)
  },
  sendBatch: (producer, messages) => {
    const sent = producer.sendBatch(messages)
    return messages.map(async (_, at) => (await sent)[at]!)
  },
  singly: (producer, messages) => {
    let turn = Promise.resolve()
    return messages.map(message => {
      turn = turn.then(() => sleep(SEND_INTERVAL_MS))
      return turn.then(() => producer.send(message))
    })
  }
} satisfies Record<string, (producer: Producer, messages: MessageInit[]) => Promise<Outcome>[]>

interface Plan {
  readonly topic: string
  readonly how: keyof typeof SENDS
  readonly count: number
  readonly shape: LinkShape
  readonly hasIds: boolean
  readonly hasQuota: boolean
}

type Disturbance = (transfer: Transfer, instanceName: string) => Promise<void>

const PLAN = {
  topic: TOPIC,
  how: fc.constantFrom(...(Object.keys(SENDS) as Plan['how'][])),
  count: fc.constantFrom(24, 24, 80),
  shape: fc.record({ mbits: fc.constantFrom(2, 20, 100), roundTripMs: fc.constantFrom(2, 20, 200) }),
  hasIds: fc.constantFrom(false, false, true),
  hasQuota: fc.constantFrom(false, false, true)
}

function createMessages({ model }: World, { topic, count, hasIds }: Plan): SentMessage[] {
  return Array.from({ length: count }, (_, at) => {
    const message = model.createMessage({ topic, body: pick(BODIES, at)! })
    message.key = `key-${at % KEYS}`
    if (hasIds) message.deduplicationId = `id-${message.id}`
    return message
  })
}

async function setRate(world: World, topic: string, sendMessagesPerSecond: number | null): Promise<void> {
  await confirm(world, 'setting a quota', async () => {
    await world.admin.quotas.set({ topic }, { sendMessagesPerSecond })
  })
}

/** Returns the longest stall of the machine meanwhile. */
async function transfer(world: World, plan: Plan, messages: SentMessage[], disturb: Disturbance): Promise<number> {
  const { cluster, model, producers, wait } = world
  const producer = await producers.separate({
    // The other name server may hang.
    namesrvAddr: cluster.nameServers[0].address,
    sendMsgTimeout: SEND_TIMEOUT_MS,
    mqClientApiTimeout: SEND_TIMEOUT_MS,
    // Lists are split by this size, before a hook adds to them.
    maxMessageSize: MAX_MESSAGE_BYTES / 2
  })
  const { link } = cluster.master
  link.network.shape(plan.shape)
  const outcomes: Promise<Outcome>[] = SENDS[plan.how](producer, messages.map(toInit))
  const done = Promise.all(outcomes.map((sent, at) => track(world, messages[at]!, sent)))
  const bytes = messages.reduce((sum, message) => sum + message.bytes.length, 0)
  const disturbed = disturb({ link: link.network, bytes, done }, producer.options.instanceName)
  const stallMs = await wait.inRealTime('a send over a link', Promise.all([done, disturbed]))
  link.repair()
  await wait.during('the shutdown of a producer', producer.shutdown())
  // The responses to pops may have been lost or late, and a client does not report every failure of an outage.
  for (const subscriber of model.subscribers) subscriber.popLostAt = model.next()
  return stallMs
}

async function sendOverLink(world: World, plan: Plan, disturb: Disturbance): Promise<void> {
  const { model, producers, trace } = world
  // Nothing but the link may stand in the way of the sends.
  await repairDisk(world)
  if (world.mode === 'replicated') await makeWhole(world)
  const topic = await ensureTopic(world, plan.topic)
  await sendsAreAccepted(world)

  if (plan.hasQuota) await setRate(world, plan.topic, plan.count / 4)
  const { masterChangedAt } = model
  const messages = createMessages(world, plan)
  let stallMs = 0
  await producers.observing(async () => void (stallMs = await transfer(world, plan, messages, disturb)))
  if (plan.hasQuota) await setRate(world, plan.topic, null)

  await dueMessagesAreStored(world)
  checkStoredInOrder(topic, messages)
  if (plan.how === 'singly') return
  if (stallMs <= MAX_STALL_MS && model.masterChangedAt === masterChangedAt) checkNoneFailed(messages)
  else trace.count('transfer excused', `by an election, or a stall of ${Math.round(stallMs)} ms`)
}

const FAULTS = fc.array(fc.constantFrom(...(Object.keys(LINK_FAULTS) as LinkFault[])), { minLength: 1, maxLength: 2 })

export const LINK_STEPS = {
  slowLink: step(1, fc.record({ ...PLAN, slowsDown: fc.boolean() }), (world, plan) =>
    sendOverLink(world, plan, async running => {
      if (plan.slowsDown && (await progresses(running, 0.5))) running.link.shape({ ...plan.shape, mbits: 1 })
    })
  ),

  brokenLink: step(2, fc.record({ ...PLAN, faults: FAULTS }), (world, plan) =>
    sendOverLink(world, plan, async (running, instanceName) => {
      const { link } = world.cluster.master
      for (const fault of plan.faults) {
        // Only sends are promised to be fenced when they arrive after those of a later connection.
        const client = LINK_FAULTS[fault].isLate ? instanceName : undefined
        const broken = await strike(running, fault, () => link.connections(client))
        if (broken.length > 0) world.trace.count(fault, `of ${broken.length} connections`)
      }
    })
  )
}
