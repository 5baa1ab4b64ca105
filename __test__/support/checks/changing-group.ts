/** Groups that consume on while members come, leave and are killed, their broker is killed, and their topic grows. */
import assert from 'node:assert/strict'
import { Producer } from '../../../ts/index.js'
import { crcOf } from '../clients/bodies.js'
import type { GroupMember, JoinRequest, ReceivedRow, SentRow } from '../clients/client.js'
import { Load } from '../clients/load.js'
import type { ServerProcess } from '../servers/server-process.js'
import { deleteTopic, updateTopic } from '../clients/topics.js'
import { until } from '../until.js'

const TOPIC = 'ChangingGroup'
const BYTES = 100
/** So many messages each member gets between two changes. */
const A_ROUND = 100

/** Where a member lives; disposing it kills it. */
export interface MemberHost extends AsyncDisposable {
  join(request: JoinRequest): Promise<GroupMember>
}

/** One of the groups. */
export interface GroupPlan extends Pick<JoinRequest, 'orderly' | 'pulling'> {
  /** Start the processes of the first member and of the others. */
  readonly hosts: readonly [() => Promise<MemberHost>, () => Promise<MemberHost>]
  /** Whether the second member is killed; else it leaves. Brokers keep the locks of an orderly one that is killed for a minute. */
  readonly killed: boolean
  /** Whether the last member must miss nothing of a topic that is made again. Java's does, if messages come before it looks. */
  readonly readsAnew: boolean
}

/** What the groups live through. */
export interface Changes {
  /** Of a name server that outlives the broker. */
  readonly nameServer: string
  /** Starts the broker, the second time with what the first one has stored. */
  startBroker(): Promise<ServerProcess & { readonly port: number }>
  readonly groups: readonly GroupPlan[]
}

/** The members of a group, and all that it consumed. */
class Group {
  readonly #plan: GroupPlan
  readonly #request: JoinRequest
  readonly #hosts: MemberHost[] = []
  readonly #everyone: GroupMember[] = []
  /** Those that are in it. */
  #members: GroupMember[] = []

  constructor(plan: GroupPlan, nameServer: string, group: string) {
    const { hosts: _hosts, killed: _killed, readsAnew: _readsAnew, ...how } = plan
    this.#plan = plan
    this.#request = { nameServer, topic: TOPIC, group, ...how }
  }

  async enter(which: 0 | 1): Promise<void> {
    const host = await this.#plan.hosts[which]()
    this.#hosts.push(host)
    const member = await host.join(this.#request)
    this.#everyone.push(member)
    this.#members.push(member)
  }

  async loseSecond(): Promise<void> {
    const [second] = this.#members.splice(1)
    if (this.#plan.killed) await this.#hosts[1]![Symbol.asyncDispose]()
    else await second![Symbol.asyncDispose]()
  }

  async loseFirst(): Promise<void> {
    await this.#members.shift()![Symbol.asyncDispose]()
  }

  /** Waits until the members share all queues evenly, and each of them has got some more messages. */
  async readOn(queues: number): Promise<void> {
    const members = this.#members
    const shared = async (): Promise<boolean> => {
      const shares = await Promise.all(members.map(member => member.assignment()))
      return shares.every(share => share.length === queues / members.length) && new Set(shares.flat()).size === queues
    }
    // Java gives the queue of an orderly group away 20 s late when it had messages of it.
    await until(`${members.length} members share ${queues} queues`, shared, { timeoutMs: 180_000 })
    for (const member of members) await member.received((await member.received(0)).length + A_ROUND)
  }

  /** All that was consumed, in the order of time, once everything that was sent is among it. */
  async consumed(sent: readonly SentRow[]): Promise<ReceivedRow[]> {
    return until('all that was acknowledged is consumed', async () => {
      const rows = (await Promise.all(this.#everyone.map(member => member.received(0)))).flat()
      const msgIds = new Set(rows.map(({ msgId }) => msgId))
      return (
        sent.every(({ msgId }) => msgIds.has(msgId)) &&
        rows.toSorted((a, b) => a.consumedTimestamp - b.consumedTimestamp)
      )
    })
  }

  /** Checks what was consumed. */
  async check(sent: readonly SentRow[]): Promise<void> {
    const rows = await this.consumed(sent)
    for (const { index, crc32 } of rows) assert.equal(crc32, crcOf(index, BYTES))
    if (this.#plan.orderly === true) assertInOrder(rows)
    // A message comes again when nobody had stored that it was consumed.
    const again = rows.length - new Set(rows.map(({ msgId }) => msgId)).size
    assert.ok(again < sent.length / 5, `${again} of ${sent.length} messages came again`)
  }

  /** Waits for what was sent to the topic that was made again. */
  async readAnew(sent: readonly SentRow[]): Promise<void> {
    if (this.#plan.readsAnew) await this.consumed(sent)
  }

  async end(): Promise<void> {
    for (const host of this.#hosts) await host[Symbol.asyncDispose]()
  }
}

/** The first time that each message was consumed, queue by queue, is in the order of the queue and leaves none out. */
function assertInOrder(rows: readonly ReceivedRow[]): void {
  const next = new Map<number, number>()
  for (const { queueId, queueOffset } of rows) {
    const expected = next.get(queueId) ?? 0
    assert.ok(queueOffset <= expected, `queue ${queueId}: ${queueOffset} was consumed before ${expected}`)
    if (queueOffset === expected) next.set(queueId, expected + 1)
  }
}

/** Changes everything around the groups once, and checks that each consumed all that was acknowledged, and an orderly one in its order. */
export async function consumeThroughChanges({ nameServer, startBroker, groups: plans }: Changes): Promise<void> {
  const groups = plans.map((plan, i) => new Group(plan, nameServer, `changing${i}`))
  const each = (change: (group: Group) => Promise<void>): Promise<unknown> => Promise.all(groups.map(change))
  let broker = await startBroker()
  try {
    await updateTopic(broker.port, { topic: TOPIC, perm: 6, queues: 4 })
    const client = { namesrvAddr: nameServer, pollNameServerInterval: 200 }
    await using producer = new Producer({ ...client, producerGroup: 'changes' })
    await producer.start()
    const load = new Load(producer, { topic: TOPIC, bytes: BYTES, senders: 4, pauseMs: 2 })
    try {
      await each(async group => {
        await group.enter(0)
        await group.readOn(4)
        await group.enter(1)
        await group.readOn(4)
        await group.loseSecond()
        await group.enter(1)
        await group.readOn(4)
      })
      await broker.process.kill()
      await broker[Symbol.asyncDispose]()
      broker = await startBroker()
      await each(group => group.readOn(4))
      await updateTopic(broker.port, { topic: TOPIC, perm: 6, queues: 8 })
      await each(async group => {
        await group.readOn(8)
        await group.loseFirst()
        await group.readOn(8)
      })
    } finally {
      await load.stop()
    }
    await each(group => group.check(load.acknowledged))
    await deleteTopic(broker.port, Number(nameServer.split(':')[1]), TOPIC)
    await updateTopic(broker.port, { topic: TOPIC, perm: 6, queues: 4 })
    const again = new Load(producer, { topic: TOPIC, bytes: BYTES, senders: 4, pauseMs: 2 })
    try {
      await until('messages are sent to the new topic', () => again.acknowledged.length >= A_ROUND)
    } finally {
      await again.stop()
    }
    await each(group => group.readAnew(again.acknowledged))
  } finally {
    await each(group => group.end())
    await broker[Symbol.asyncDispose]()
  }
}
