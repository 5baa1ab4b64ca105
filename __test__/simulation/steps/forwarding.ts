/** Sends of clients that keep an old route, as Apache's do. A replica that is not the master forwards them. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { StaleClient } from '../../support/clients/stale-client.js'
import type { SentMessage } from '../model/message.js'
import { followElections } from '../oracle/replicas.js'
import type { Replica } from '../system/replica.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { checkOrder } from './sends.js'
import { TOPIC, ensureTopic } from './topics.js'

/** In real time. An isolated master responds only when it is reconnected. */
const TIMEOUT_MS = 3_000
const ROUND_MS = 10

/** The sends of one connection, which keep their order. */
class StaleSender implements Disposable {
  readonly messages: SentMessage[] = []
  readonly #client: StaleClient
  readonly #outcomes: Promise<string | undefined>[] = []

  constructor(
    private readonly world: World,
    private readonly replica: Replica
  ) {
    this.#client = new StaleClient(replica.link.address)
  }

  send(topic: string): void {
    const message = this.world.model.createMessage({ topic })
    this.messages.push(message)
    this.#outcomes.push(this.#track(message).catch((error: Error) => error.message))
  }

  /** Waits for all responses, and returns why sends have failed. */
  async failures(): Promise<string[]> {
    const timer = setTimeout(() => this[Symbol.dispose](), TIMEOUT_MS)
    const outcomes = await this.world.wait.during('a send by an old route', Promise.all(this.#outcomes))
    clearTimeout(timer)
    checkOrder(this.messages, ({ spec }) => spec.topic)
    return outcomes.filter(outcome => outcome !== undefined)
  }

  [Symbol.dispose](): void {
    this.#client[Symbol.dispose]()
  }

  async #track(message: SentMessage): Promise<string | undefined> {
    const id = String(message.id).padStart(32, 'F')
    const properties = `UNIQ_KEY\u0001${id}\u0002TAGS\u0001wanted\u0002kind\u0001wanted\u0002`
    const { code, remark, extFields } = await this.#client.send(message.spec.topic, `${message.body}`, {
      i: properties
    })
    if (code !== 0) return `${code} ${remark}`
    message.position = {
      brokerName: 'broker',
      queueId: Number(extFields['queueId']),
      offset: Number(extFields['queueOffset'])
    }
    message.acknowledge()
    this.world.trace.count(
      `acknowledged by ${this.replica === this.world.replicas.master ? 'a master' : 'a slave'}`,
      String(message)
    )
    return undefined
  }
}

/** Sends three times `count` rounds through every replica that runs, while `disturb` runs. */
export async function withStaleSends(world: World, count: number, disturb: () => Promise<void> | void): Promise<void> {
  const running = world.replicas.machines.filter(({ isRunning }) => isRunning && count > 0)
  const senders = running.map(replica => new StaleSender(world, replica))
  const rounds = async () => {
    for (let round = 0; round < 3 * count; round++) {
      for (const sender of senders) for (const topic of world.model.topics.keys()) sender.send(topic)
      await sleep(ROUND_MS)
    }
  }
  try {
    await Promise.all([rounds(), disturb()])
    await Promise.all(senders.map(sender => sender.failures()))
  } finally {
    for (const sender of senders) sender[Symbol.dispose]()
  }
}

export const FORWARDING_STEPS = {
  sendThroughSlave: step(
    6,
    fc.record({ slave: INDEX, topic: TOPIC, count: fc.integer({ min: 1, max: 12 }) }),
    async (world, { slave, topic, count }) => {
      const { replicas, wait } = world
      await ensureTopic(world, topic)
      await wait.retry('a send through a slave', async () => {
        await followElections(world)
        const replica = pick(replicas.slaves, slave)!
        using sender = new StaleSender(world, replica)
        for (let sent = 0; sent < count; sent++) sender.send(topic)
        const [failure] = await sender.failures()
        if (failure !== undefined && replicas.isWhole) throw new Error(`${replica} does not forward: ${failure}`)
      })
    }
  )
}
