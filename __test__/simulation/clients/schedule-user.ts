/** Keeps schedules firing through the steps of a run. Between the steps it sets, pauses and replaces them, and checks their messages. */
import { createHash } from 'node:crypto'
import type { MessageExt } from '../../../ts/index.js'
import { ScheduleModel } from '../model/schedule.js'
import { DAY, HOUR, SECOND } from '../model/time.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'

const TOPIC = 'Ticks'
/** Its schedule waits for a group that never comes. */
const UNREAD_TOPIC = 'Runs'
/** No outage is long enough for the limits on catching up and on counting. */
const KINDS = [
  { everyMs: 20 * SECOND, catchUp: 'latest', cron: undefined },
  { everyMs: HOUR, catchUp: 'latest', cron: '0 * * * *' },
  { everyMs: DAY, catchUp: 'all', cron: undefined }
] as const

export class ScheduleUser {
  /** One of each kind. */
  readonly #schedules: ScheduleModel[] = []
  /** How many messages each deleted schedule had. */
  readonly #deleted = new Map<string, number>()
  #sets = 0

  constructor(private readonly world: World) {}

  async open(): Promise<void> {
    const { admin, wait } = this.world
    await wait.retry('creating the topic of schedules', async () => {
      const existing = await admin.topics.list()
      for (const topic of [TOPIC, UNREAD_TOPIC].filter(each => !existing.includes(each)))
        await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, retentionMs: 10_000 * DAY })
      await admin.schedules.set('waits', {
        everyMs: 20 * SECOND,
        waitFor: 'away',
        message: { topic: UNREAD_TOPIC, body: 'run' }
      })
    })
    for (const kind of KINDS.keys()) await this.#create(kind)
  }

  /** Checks, and then makes a change that `seed` chooses. The broker's disk has to work. */
  async act(seed: string): Promise<void> {
    const { admin, wait, trace } = this.world
    await this.check()
    const [choice, which] = createHash('sha256').update(seed).digest()
    const kind = which! % KINDS.length
    const schedule = this.#schedules[kind]!
    const { name } = schedule
    if (schedule.isPaused && choice! % 2 === 0) {
      trace.count('schedule resumed', name)
      await wait.retry('resuming a schedule', () => admin.schedules.resume(name))
      schedule.resumed()
    } else if (choice! % 8 === 1) {
      trace.count('schedule paused', name)
      await wait.retry('pausing a schedule', () => admin.schedules.pause(name))
      await wait.retry('reading schedules', () => this.#read())
      schedule.paused()
    } else if (choice! % 16 === 3) {
      trace.count('schedule deleted', name)
      await wait.retry('deleting a schedule', () => admin.schedules.delete(name))
      this.#deleted.set(name, (await wait.retry('reading schedules', () => this.#read())).get(name)?.length ?? 0)
      await this.#create(kind)
    } else if (choice! % 4 === 2) await this.#set(kind)
  }

  /** Waits until every schedule has fired its latest due time. */
  async check(): Promise<void> {
    const { admin, wait, model } = this.world
    const { wall } = model.time.reached
    // A clock that was stepped wakes no service, so time has to pass.
    await wait.until('scheduled', 200, async () => {
      await this.#read()
      const { maxOffset } = (await admin.topics.stats(UNREAD_TOPIC)).queues[0]!
      if (maxOffset.gt(1) && !this.world.hadFullDisk)
        throw new Violation('scheduled', `${maxOffset} runs have piled up`)
      const late = this.#schedules.filter(schedule => schedule.overdue(wall) !== undefined)
      return late.map(schedule => `${schedule.name} has not fired for ${schedule.overdue(wall)}`).join('\n')
    })
  }

  async #create(kind: number): Promise<void> {
    const { time } = this.world.model
    const { everyMs, catchUp } = KINDS[kind]!
    const name = `every-${everyMs / SECOND}-${this.#sets}`
    const schedule = (this.#schedules[kind] = new ScheduleModel(name, everyMs, catchUp, time))
    await this.#set(kind)
    schedule.dueAfter = time.now.wall
  }

  /** As a worker does when it starts. The body changes with every other call. */
  async #set(kind: number): Promise<void> {
    const { admin, wait, trace } = this.world
    const [{ name }, { cron, everyMs, catchUp }] = [this.#schedules[kind]!, KINDS[kind]!]
    const message = { topic: TOPIC, body: `version ${this.#sets++ >> 1}` }
    trace.count('schedule set', name)
    const settings = { ...(cron === undefined ? { everyMs } : { cron }), catchUp, message }
    await wait.retry('setting a schedule', () => admin.schedules.set(name, settings))
  }

  /** Reads and checks all messages, and returns them by schedule. */
  async #read(): Promise<Map<string, MessageExt[]>> {
    const { admin, wait, mode, hadFullDisk } = this.world
    const byName = new Map<string, MessageExt[]>()
    const read = async (): Promise<void> => {
      const { queue, minOffset, maxOffset } = (await admin.topics.stats(TOPIC)).queues[0]!
      let count = 0
      for await (const message of admin.messages.readRange(queue, minOffset, maxOffset)) {
        const { name } = message.schedule!
        byName.set(name, [...(byName.get(name) ?? []), message])
        count++
      }
      if (count < maxOffset.sub(minOffset).toNumber() && !hadFullDisk) throw new Error(`${TOPIC} cannot be read yet`)
    }
    await wait.during('reading schedules', read())
    const log = { mayLoseEnd: mode === 'single', mayHaveGaps: hadFullDisk }
    for (const schedule of this.#schedules) schedule.check(byName.get(schedule.name) ?? [], log)
    for (const [name, count] of this.#deleted) {
      if ((byName.get(name)?.length ?? 0) > count) throw new Violation('scheduled', `${name} fired after its deletion`)
    }
    return byName
  }
}
