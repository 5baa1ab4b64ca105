import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Admin } from '../../ts/index.js'
import { Member } from './clients/member.js'
import { clientOptions } from './clients/options.js'
import { PopWorker } from './clients/pop-worker.js'
import { Producers } from './clients/producers.js'
import { Model } from './model/model.js'
import { type GroupSpec, Subscriber } from './model/subscriber.js'
import { Violation } from './oracle/violation.js'
import { Cluster } from './system/cluster.js'
import type { ServerEvent } from './system/server-process.js'
import type { Settings } from './system/settings.js'
import { Trace } from './trace.js'
import { Waiter } from './waiter.js'

interface Client {
  start(): Promise<void>
  shutdown(): Promise<void>
}

/** One run: the real servers and clients, and the model of them. */
export class World {
  readonly model = new Model()
  readonly trace = new Trace(this.model.time)
  readonly directory = mkdtempSync(join(tmpdir(), 'rocketmq-simulation-'))
  readonly producers = new Producers(this)
  readonly worker = new PopWorker(this)
  readonly members: Member[] = []
  readonly cluster: Cluster
  readonly wait: Waiter
  admin!: Admin
  readonly #clients: Client[] = []

  constructor(settings: Settings, patienceMs: number) {
    this.cluster = new Cluster(settings, this.model.time, event => this.#onEvent(event))
    this.wait = new Waiter(ms => this.cluster.advance(ms), patienceMs)
  }

  async open(): Promise<void> {
    await this.cluster.start()
    // A request that timed out could take effect during a later step, so the operator waits long.
    const patient = { namesrvAddr: this.cluster.nameServers[0].address, mqClientApiTimeout: 120_000 }
    this.admin = await this.start(() => new Admin({ ...clientOptions(this.cluster, this.trace, 'admin'), ...patient }))
  }

  /** Creates a group with two members, and starts the first. */
  async addGroup(group: string, spec: GroupSpec): Promise<void> {
    await this.wait.retry(`creating group ${group}`, async () => {
      if (!(await this.admin.groups.list()).includes(group)) await this.admin.groups.create(group)
    })
    const shared = new Subscriber(group, spec)
    const first = new Member(this, shared, `${group}-a`)
    const second = new Member(this, shared.isBroadcast ? new Subscriber(group, spec) : shared, `${group}-b`)
    // Members that assign queues to themselves do not share them.
    this.members.push(first, ...(spec.kind === 'assign' ? [] : [second]))
    this.model.subscribers.push(...new Set([shared, second.subscriber]))
    await first.join()
  }

  /** Starts a client that is shut down with the run at the latest. */
  start<C extends Client>(create: () => C): Promise<C> {
    return this.wait.retry('starting a client', async () => {
      const client = create()
      this.#clients.push(client)
      await client.start()
      return client
    })
  }

  async close(): Promise<void> {
    this.model.unblockedAt = Infinity
    // The links keep their ports until no client can connect any more.
    for (const link of [this.cluster.broker, ...this.cluster.nameServers]) link.cut()
    await Promise.allSettled(this.#clients.map(client => client.shutdown()))
    this.cluster.close()
    rmSync(this.directory, { recursive: true, force: true })
  }

  #onEvent(event: ServerEvent): void {
    const { dropped } = this.model
    this.trace.log(`broker: ${event.text}`)
    if (event.type === 'panic') this.wait.fail(new Violation('available', event.text))
    if (event.type === 'dropped') dropped.set(event.topic, (dropped.get(event.topic) ?? 0) + event.count)
  }
}
