/** Sends to lite topics, reads them and pops them between the steps of a run, by plain requests that it never repeats. */
import { createHash } from 'node:crypto'
import { EXPIRATION_MS, type LiteMessage, LiteModel, type LiteRecord } from '../model/lite.js'
import { DAY, MINUTE, SECOND } from '../model/time.js'
import { Violation } from '../oracle/violation.js'
import { hasGroup } from '../steps/groups.js'
import { confirm } from '../steps/recovery.js'
import type { World } from '../world.js'
import { type Response, askMaster } from './ask-master.js'

const PARENT = 'Streams'
const NAMES = ['a', 'b', 'c', 'd']
const MEMBERS = ['one', 'two']
const [SHARED, WILDCARD] = ['lite-shared', 'lite-wildcard']
const INVISIBLE_MS = 20 * SECOND
/** Outlasts a lease, so that a forgotten wait shows. */
const WAIT_MS = 30 * SECOND

export class LiteUser {
  readonly #model: LiteModel
  /** By member and name; absent after a request that may or may not have counted. */
  readonly #subscribed = new Map(MEMBERS.flatMap(member => NAMES.map(name => [member + name, false as boolean])))

  constructor(private readonly world: World) {
    this.#model = new LiteModel(world.model.time)
  }

  async open(): Promise<void> {
    const { admin, wait } = this.world
    const attributes = { 'message.type': 'LITE', 'lite.topic.expiration': String(EXPIRATION_MS / MINUTE) }
    // Its messages outlive their log files, so they are read from the archive too.
    await wait.retry('creating the parent', async () => {
      if ((await admin.topics.list()).includes(PARENT)) return
      await admin.topics.create(PARENT, { readQueueNums: 2, writeQueueNums: 2, attributes, retentionMs: 1000 * DAY })
    })
    for (const group of [SHARED, WILDCARD]) await this.#createGroup(group)
  }

  /** Deletes the wildcard group without its offsets, so that the new one must continue where it was. */
  async recreateGroup(): Promise<void> {
    const { world } = this
    await confirm(world, `deleting group ${WILDCARD}`, async () => {
      if (await hasGroup(world, WILDCARD)) await world.admin.groups.delete(WILDCARD, { brokers: ['broker'] })
    })
    world.trace.count('lite group recreated', WILDCARD)
    await this.#createGroup(WILDCARD)
  }

  #createGroup(group: string): Promise<void> {
    const liteMode = group === WILDCARD ? 'wildcard' : 'shared'
    const settings = { liteParent: PARENT, liteMode, retryMaxTimes: 999, consumeMessageOrderly: false } as const
    return confirm(this.world, `creating group ${group}`, async () => {
      if (!(await hasGroup(this.world, group))) await this.world.admin.groups.create(group, settings)
    })
  }

  /** Does a few things, which `seed` chooses. */
  async act(seed: string): Promise<void> {
    const dice = [...createHash('sha256').update(seed).digest()]
    const pick = <T>(items: readonly T[]) => items[dice.pop()! % items.length]!
    for (let count = pick([0, 1, 2, 3]); count > 0; count--)
      await this.world.wait.during('a send', this.send(pick(NAMES)))
    const action = pick<() => Promise<unknown>>([
      () => this.#subscribe(pick(MEMBERS), pick(NAMES), pick([true, true, false])),
      () => this.#pop(SHARED, pick(MEMBERS), pick([0, 1, 32, 32]), pick([true, false])),
      () => this.#pop(WILDCARD, pick(MEMBERS), pick([0, 1, 32, 32]), pick([true, false])),
      () => this.#handBack(pick(MEMBERS), pick([1, 2, 32]), pick([0, WAIT_MS, WAIT_MS])),
      () => this.#read(pick(NAMES))
    ])
    await this.world.wait.during('a request for lite topics', action())
  }

  /** One that fails promises nothing. */
  async send(name = NAMES[0]!): Promise<void> {
    const message = this.#model.create(name)
    const response = await askMaster(this.world, client =>
      client.send(PARENT, message.body, { i: `__LITE_TOPIC\u0001${name}\u0002` })
    )
    message.isRequired = response?.code === 0
    this.world.trace.count(message.isRequired ? 'lite sent' : 'lite unacknowledged', message.body)
  }

  /** Demands every outstanding message for both groups, without subscribing again where that was confirmed. */
  async drain(): Promise<void> {
    const { wait } = this.world
    for (const name of NAMES) {
      await wait.until('available', SECOND, async () => ((await this.#read(name)) ? '' : `${name} cannot be read`))
      if (MEMBERS.some(member => this.#subscribed.get(member + name))) continue
      await this.#succeed(`subscribing to ${name}`, () => this.#subscribe(MEMBERS[0]!, name, true))
    }
    for (const group of [SHARED, WILDCARD]) {
      await wait.until('delivered', 2 * SECOND, async () => {
        for (const member of MEMBERS) await wait.during('a pop', this.#pop(group, member, 32, false))
        const left = this.#model.required().filter(({ acks }) => !acks.has(group))
        return left.length === 0 ? '' : `${group} lacks ${left.map(({ body }) => body).join(' ')}`
      })
    }
  }

  async #subscribe(member: string, name: string, adds: boolean): Promise<Response | undefined> {
    this.#subscribed.delete(member + name)
    const response = await this.#control(SHARED, member, adds ? 'PARTIAL_ADD' : 'PARTIAL_REMOVE', [name])
    if (response?.code === 0) this.#subscribed.set(member + name, adds)
    this.world.trace.log(`${member} ${adds ? 'adds' : 'drops'} ${name}: ${response?.code}`)
    return response
  }

  /** Acknowledges the first `acks` messages of each name. With `confirms` it waits until the log has those acks. */
  async #pop(group: string, member: string, acks: number, confirms: boolean): Promise<void> {
    const asked = { consumerGroup: group, topic: PARENT, maxMsgNum: '32', invisibleTime: String(INVISIBLE_MS) }
    const response = await this.#ask(200_070, { ...asked, clientId: member })
    this.#model.noteExpiries(this.world.hadFullDisk)
    if (response?.code !== 0) return
    const [records, acked] = [recordsOf(response.body), [] as LiteMessage[]]
    this.world.trace.count('lite popped', `${group} ${member}: ${records.map(({ body }) => body).join(' ')}`)
    const epoch = this.#epoch()
    for (const name of new Set(records.map(record => record.name))) {
      if (group === SHARED && this.#subscribed.get(member + name) === false) {
        throw new Violation('intact', `${member} got ${name}, to which it does not subscribe`)
      }
      const batch = this.#model.checkBatch(
        group,
        records.filter(record => record.name === name)
      )
      for (const message of batch.slice(0, acks)) {
        const [offset, { popTime }] = [String(message.offset), response.extFields]
        const extraInfo = `0 ${popTime} ${INVISIBLE_MS} 999 0 broker 0 ${offset}`
        message.acks.set(group, message.acks.get(group) ?? 'sent')
        const ack = await this.#ask(200_051, { ...asked, queueId: '0', liteTopic: name, offset, extraInfo })
        if (ack?.code !== 0) return
        acked.push(message)
      }
    }
    // Any subscription is logged behind the offsets so far.
    if (!confirms || (await this.#control(group, 'nobody', 'PARTIAL_REMOVE', []))?.code !== 0) return
    if (epoch === this.#epoch()) for (const message of acked) message.acks.set(group, 'confirmed')
  }

  /**
   * Takes a turn of each name for the wildcard group, and hands it back. Nobody may get those names while they wait.
   */
  async #handBack(member: string, maxPerName: number, waitMs: number): Promise<void> {
    const { time } = this.world.model
    const [epoch, startedAt] = [this.#epoch(), time.now]
    const on = { consumerGroup: WILDCARD, topic: PARENT }
    const pop = { ...on, clientId: member, maxMsgNum: '32', invisibleTime: String(INVISIBLE_MS) }
    const response = await this.#ask(200_070, { ...pop, maxPerName: String(maxPerName) })
    this.#model.noteExpiries(this.world.hadFullDisk)
    if (response?.code !== 0) return
    const records = recordsOf(response.body)
    const names = new Set(records.map(record => record.name))
    for (const name of names) {
      const turn = records.filter(record => record.name === name)
      if (turn.length > maxPerName) throw new Violation('intact', `a turn of ${name} has ${turn.length} messages`)
      const offset = String(this.#model.checkBatch(WILDCARD, turn)[0]!.offset)
      const extraInfo = `0 ${response.extFields['popTime']} ${INVISIBLE_MS} 999 0 broker 0 ${offset}`
      const handle = { ...on, queueId: '0', liteTopic: name, offset, extraInfo }
      const handedBack = await this.#ask(200_053, { ...handle, handsBack: 'true', invisibleTime: String(waitMs) })
      if (handedBack?.code !== 0) return
      this.world.trace.count('lite handed back', `${name} for ${waitMs} ms`)
    }
    const next = await this.#ask(200_070, pop)
    if (next?.code !== 0 || epoch !== this.#epoch() || time.mostSince(startedAt) >= waitMs) return
    const early = recordsOf(next.body).find(({ name }) => names.has(name))
    if (early) throw new Violation('invisible', `${WILDCARD} got ${early.body} while its lite topic waited`)
  }

  /** Returns whether the broker has served it. */
  async #read(name: string): Promise<boolean> {
    const records: LiteRecord[] = []
    const asked = { consumerGroup: '', topic: PARENT, liteTopic: name, queueId: '0', maxMsgNums: '3', sysFlag: '0' }
    for (let offset = '0'; ;) {
      const response = await this.#ask(21_040, { ...asked, queueOffset: offset })
      if (response === undefined || ![0, 19, 21].includes(response.code)) return false
      const { nextBeginOffset, maxOffset } = response.extFields
      // The rest is not confirmed yet.
      if (response.code === 19 && offset !== maxOffset) return false
      if (response.code === 19) break
      if (response.code === 21) records.length = 0
      records.push(...recordsOf(response.body))
      offset = nextBeginOffset!
    }
    this.#model.noteExpiries(this.world.hadFullDisk)
    this.#model.checkWhole(name, records)
    this.world.trace.count('lite read', `${name}: ${records.length}`)
    return true
  }

  /** Changes when another broker may have served the last requests. */
  #epoch(): string {
    return this.world.cluster.master.link.address
  }

  #control(group: string, clientId: string, action: string, liteTopicSet: string[]): Promise<Response | undefined> {
    const subscriptionSet = [{ action, clientId, group, topic: PARENT, liteTopicSet }]
    return this.#ask(200_071, {}, JSON.stringify({ subscriptionSet }))
  }

  #succeed(what: string, request: () => Promise<Response | undefined>): Promise<void> {
    return this.world.wait.retry(what, async () => {
      const response = await request()
      if (response?.code !== 0) throw new Error(response?.remark ?? 'no response')
    })
  }

  #ask(code: number, fields: Record<string, string>, body = ''): Promise<Response | undefined> {
    return askMaster(this.world, client => client.request(code, fields, body))
  }
}

function recordsOf(bytes: Uint8Array): LiteRecord[] {
  const text = Buffer.from(bytes).toString('latin1')
  // A record has its body before its topic, and its place at the end of its properties.
  const record = /([a-d]#\d+).Streams.*?%LMQ%\$Streams\$(\w+).INNER_MULTI_QUEUE_OFFSET.(\d+)/gs
  return [...text.matchAll(record)].map(([, body, name, offset]) => ({
    body: body!,
    name: name!,
    offset: Number(offset)
  }))
}
