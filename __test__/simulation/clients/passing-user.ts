/**
 * Fills topics with messages in every state between the steps of a run, deletes them and their groups, and makes them
 * again. Nothing from before a deletion may ever arrive. A read that fails shows nothing, and is not repeated.
 */
import { createHash } from 'node:crypto'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { MINUTE, SECOND } from '../model/time.js'
import { followElections } from '../oracle/replicas.js'
import { Violation } from '../oracle/violation.js'
import { hasGroup } from '../steps/groups.js'
import { confirm, passTime } from '../steps/recovery.js'
import { brokerHas } from '../steps/topics.js'
import type { World } from '../world.js'
import { askMaster } from './ask-master.js'

const [TOPIC, PARENT] = ['Passing', 'PassingStreams']
const [PULL_GROUP, POP_GROUP, LITE_GROUP] = ['passing-pull', 'passing-pop', 'passing-lite']
const PULL_RETRIES = `%RETRY%${PULL_GROUP}`
const INVISIBLE_MS = String(20 * SECOND)
const HAS_SUBSCRIPTION = '4'
/** The codes of a pull's response after which the queue may have more. */
const GOES_ON = new Set([0, 20, 21])
const POP_LITE_MESSAGE = 200_070

export class PassingUser {
  /** The bodies that were acknowledged, by topic. Only those are certainly older than a later deletion. */
  readonly #sent = new Map<string, string[]>([TOPIC, PARENT].map(topic => [topic, []]))
  readonly #deleted = new Set<string>()
  /** The bodies that the pull group has sent back, and those of them from before its last deletion. */
  readonly #sentBack: string[] = []
  readonly #deletedRetries = new Set<string>()
  #count = 0

  constructor(private readonly world: World) {}

  async open(): Promise<void> {
    for (const topic of [TOPIC, PARENT]) await this.#createTopic(topic)
    for (const group of [PULL_GROUP, POP_GROUP, LITE_GROUP]) await this.#createGroup(group)
  }

  /** Does one thing, which `seed` chooses. The system has to be well. */
  async act(seed: string): Promise<void> {
    const dice = [...createHash('sha256').update(`passing ${seed}`).digest()]
    const pick = <T>(items: readonly T[]) => items[dice.pop()! % items.length]!
    const fill = () => this.world.wait.during('filling a topic', this.#fill(pick([1, 3, 18])))
    const look = () => this.world.wait.during('reading a topic', this.#look())
    await pick<() => Promise<unknown>>([
      fill,
      fill,
      fill,
      look,
      look,
      look,
      () => this.#recreateTopic(TOPIC),
      () => this.#recreateTopic(pick([TOPIC, PARENT])),
      () => this.#recreatePullGroup(),
      async () => this.world.lite?.recreateGroup()
    ])()
  }

  /** Deletes the topics once more, and looks again when their short delays and their leases are over. */
  async finish(): Promise<void> {
    for (const topic of [TOPIC, PARENT]) await this.#recreateTopic(topic)
    await passTime(this.world, MINUTE, 3)
    await this.world.wait.during('reading a topic', this.#look())
  }

  /** Leaves messages that wait for their time, that are in flight, and that wait for a retry. */
  async #fill(delayLevel: number): Promise<void> {
    await this.#send(TOPIC, `DELAY\u0001${delayLevel}\u0002`)
    await this.#send(TOPIC, `TIMER_DELAY_MS\u0001${15 * SECOND}\u0002`)
    await this.#send(PARENT, '__LITE_TOPIC\u0001tenant\u0002')
    const failed = await this.#send(TOPIC, '')
    if (failed !== undefined) {
      const fields = { offset: String(failed.position), delayLevel: String(delayLevel), maxReconsumeTimes: '16' }
      for (const group of [PULL_GROUP, POP_GROUP]) {
        const response = await this.#ask(RequestCode.CONSUMER_SEND_MSG_BACK, { ...fields, group, originTopic: TOPIC })
        if (response?.code === 0 && group === PULL_GROUP) this.#sentBack.push(failed.body)
      }
    }
    await this.#look()
  }

  /** Reads in every way, and acknowledges nothing. */
  async #look(): Promise<void> {
    const pop = { queueId: '-1', maxMsgNums: '32', pollTime: '0', initMode: '0', expType: 'TAG', exp: '*' }
    const common = { invisibleTime: INVISIBLE_MS, bornTime: String(Date.now()) }
    const popped = await this.#ask(RequestCode.POP_MESSAGE, {
      ...pop,
      ...common,
      consumerGroup: POP_GROUP,
      topic: TOPIC
    })
    this.#check('a pop', popped?.body)
    const lite = { ...common, consumerGroup: LITE_GROUP, topic: PARENT, maxMsgNum: '32', clientId: 'passing' }
    this.#check('a lite pop', (await this.#ask(POP_LITE_MESSAGE, lite))?.body)
    for (const topic of [TOPIC, PULL_RETRIES]) await this.#pull(topic)
  }

  async #pull(topic: string): Promise<void> {
    const fields = { consumerGroup: PULL_GROUP, topic, queueId: '0', maxMsgNums: '32', sysFlag: HAS_SUBSCRIPTION }
    const rest = { commitOffset: '0', suspendTimeoutMillis: '0', subscription: '*', subVersion: '0' }
    for (let queueOffset = '0'; ;) {
      const response = await this.#ask(RequestCode.PULL_MESSAGE, { ...fields, ...rest, queueOffset })
      if (response === undefined || !GOES_ON.has(response.code)) return
      const bodies = this.#check(`a pull of ${topic}`, response.body)
      const old = topic === PULL_RETRIES && bodies.find(body => this.#deletedRetries.has(body))
      if (old) throw new Violation('cancelled', `${PULL_GROUP} got the retry of ${old} from before its deletion`)
      if (response.extFields['nextBeginOffset'] === queueOffset) return
      queueOffset = response.extFields['nextBeginOffset']!
    }
  }

  /** Returns the bodies of the records. */
  #check(read: string, records: Uint8Array | undefined): string[] {
    const bodies =
      Buffer.from(records ?? [])
        .toString('latin1')
        .match(/passing#\d+;/g) ?? []
    if (bodies.length > 0) this.world.trace.count(`passing: ${read}`, bodies.join(' '))
    const old = bodies.find(body => this.#deleted.has(body))
    if (old !== undefined) throw new Violation('cancelled', `${read} returned ${old}, whose topic was deleted`)
    return bodies
  }

  async #send(topic: string, properties: string): Promise<{ body: string; position: number } | undefined> {
    const body = `passing#${this.#count++};`
    const response = await askMaster(this.world, client => client.send(topic, body, { i: properties }))
    if (response?.code !== 0) return undefined
    this.#sent.get(topic)!.push(body)
    return { body, position: Number.parseInt(response.extFields['msgId']!.slice(-16), 16) }
  }

  async #recreateTopic(topic: string): Promise<void> {
    const { world } = this
    await this.#delete(`topic ${topic}`, async () => {
      if (await brokerHas(world, topic)) await world.admin.topics.delete(topic)
    })
    for (const body of this.#sent.get(topic)!.splice(0)) this.#deleted.add(body)
    world.trace.count('passing: deleted', topic)
    await this.#createTopic(topic)
  }

  async #recreatePullGroup(): Promise<void> {
    const { world } = this
    await this.#delete(`group ${PULL_GROUP}`, async () => {
      // A repetition deletes the retry topic too, if the first attempt has ended before that.
      if (!(await hasGroup(world, PULL_GROUP))) await world.admin.groups.create(PULL_GROUP)
      await world.admin.groups.delete(PULL_GROUP, { offsets: true })
    })
    for (const body of this.#sentBack.splice(0)) this.#deletedRetries.add(body)
    world.trace.count('passing: deleted', PULL_GROUP)
    await this.#createGroup(PULL_GROUP)
  }

  /** A master that does not know yet that it was replaced has not heard of the deletion, so it is not asked again. */
  async #delete(what: string, deletion: () => Promise<void>): Promise<void> {
    const { world } = this
    await confirm(world, `deleting ${what}`, deletion)
    if (world.mode === 'replicated') await world.wait.retry('finding the master', () => followElections(world))
  }

  #createTopic(topic: string): Promise<void> {
    const { world } = this
    const attributes = topic === PARENT ? { 'message.type': 'LITE' } : {}
    return confirm(world, `creating topic ${topic}`, async () => {
      if (await brokerHas(world, topic)) return
      await world.admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, attributes })
    })
  }

  #createGroup(group: string): Promise<void> {
    const settings = group === LITE_GROUP ? ({ liteParent: PARENT, liteMode: 'wildcard' } as const) : {}
    return confirm(this.world, `creating group ${group}`, async () => {
      if (!(await hasGroup(this.world, group))) await this.world.admin.groups.create(group, settings)
    })
  }

  #ask(code: number, fields: Record<string, string>): ReturnType<typeof askMaster> {
    return askMaster(this.world, client => client.request(code, fields))
  }
}
