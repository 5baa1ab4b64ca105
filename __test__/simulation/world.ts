import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Admin } from '../../ts/index.js'
import { RemotingClient } from '../../ts/remoting/remoting-client.js'
import { GrpcReader } from './clients/grpc-reader.js'
import type { LiteUser } from './clients/lite-user.js'
import { Member } from './clients/member.js'
import { clientOptions } from './clients/options.js'
import type { PassingUser } from './clients/passing-user.js'
import { PopWorker } from './clients/pop-worker.js'
import { type ProducerSpec, Producers } from './clients/producers.js'
import type { ScheduleUser } from './clients/schedule-user.js'
import { Service } from './clients/service.js'
import { Model } from './model/model.js'
import { type GroupSpec, Subscriber } from './model/subscriber.js'
import { Violation } from './oracle/violation.js'
import type { Cluster } from './system/cluster.js'
import { PlainMasters } from './system/plain-masters.js'
import { ReplicaGroup } from './system/replica-group.js'
import type { ServerEvent } from './system/server-process.js'
import type { Settings } from './system/settings.js'
import { SeveralGroups } from './system/several-groups.js'
import { SingleBroker } from './system/single-broker.js'
import { Trace } from './trace.js'
import { Waiter } from './waiter.js'

export const MODES = ['single', 'replicated', 'groups', 'masters'] as const
export type Mode = (typeof MODES)[number]

interface Client {
  start(): Promise<void>
  shutdown(): Promise<void>
}

/** One run: the real servers and clients, and the model of them. */
export class World {
  readonly model = new Model()
  readonly trace = new Trace(this.model.time)
  readonly directory = mkdtempSync(join(tmpdir(), 'rocketmq-simulation-'))
  readonly producers: Producers
  readonly worker = new PopWorker(this)
  readonly reader = new GrpcReader(this)
  readonly service = new Service(this)
  readonly members: Member[] = []
  /** For the requests that `Admin` has no call for. */
  readonly remoting = new RemotingClient()
  readonly cluster: Cluster
  readonly wait: Waiter
  admin!: Admin
  lite: LiteUser | undefined
  passing: PassingUser | undefined
  schedules: ScheduleUser | undefined
  readonly #clients: Client[] = []
  #hadFullDisk = false

  constructor(
    readonly mode: Mode,
    settings: Settings,
    patienceMs: number,
    replicaGroups = 1,
    producers: ProducerSpec = {}
  ) {
    this.producers = new Producers(this, producers)
    const onEvent = this.#onEvent.bind(this)
    const [{ time }, directory] = [this.model, join(this.directory, 'controller')]
    if (mode === 'single') this.cluster = new SingleBroker(settings, time, onEvent)
    else if (mode === 'replicated') this.cluster = new ReplicaGroup(settings, time, onEvent, directory)
    else if (mode === 'masters') this.cluster = new PlainMasters(settings, time, onEvent)
    else this.cluster = new SeveralGroups(settings, time, onEvent, directory, replicaGroups)
    this.wait = new Waiter(this.cluster, patienceMs)
  }

  get replicas(): ReplicaGroup {
    if (this.cluster instanceof ReplicaGroup) return this.cluster
    throw new Error(`the mode ${this.mode} has no steps for one replica group`)
  }

  get nodes(): SeveralGroups {
    if (this.cluster instanceof SeveralGroups) return this.cluster
    throw new Error(`the mode ${this.mode} has no steps for several replica groups`)
  }

  get masters(): PlainMasters {
    if (this.cluster instanceof PlainMasters) return this.cluster
    throw new Error(`the mode ${this.mode} has no steps for plain masters`)
  }

  /** It stays true when that machine is removed, because others may have copied from it. */
  get hadFullDisk(): boolean {
    return (this.#hadFullDisk ||= this.cluster.machines.some(machine => machine.hadFullDisk))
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
    const shared = new Subscriber(group, spec, this.cluster.brokers)
    const first = new Member(this, shared, `${group}-a`)
    const second = new Member(
      this,
      shared.isBroadcast ? new Subscriber(group, spec, this.cluster.brokers) : shared,
      `${group}-b`
    )
    // Members that assign queues to themselves do not share them.
    this.members.push(first, ...(spec.kind === 'assign' ? [] : [second]))
    this.model.subscribers.push(...new Set([shared, second.subscriber]))
    await first.join()
  }

  membersOf(group: string): Member[] {
    return this.members.filter(({ subscriber }) => subscriber.group === group)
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
    for (const link of this.cluster.links) link.cut()
    await Promise.allSettled([this.remoting.close(), ...this.#clients.map(client => client.shutdown())])
    this.cluster.close()
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 })
  }

  #onEvent(source: string, event: ServerEvent): void {
    const { dropped } = this.model
    this.trace.log(`${source}: ${event.text}`)
    if (event.type === 'panic') this.wait.fail(new Violation('available', event.text))
    if (event.type === 'removed' && !this.hadFullDisk) this.wait.fail(new Violation('stored', event.text))
    const [, retries, group] = /of topic %RETRY%(\S+) expired before group (\S+)/.exec(event.text) ?? []
    // POP retries last as long as their topic, unless the disk was full or they have moved to the group's own retry topic.
    if (group !== undefined && (retries === group || this.hadFullDisk)) this.model.retriesExpired(group)
    if (event.type === 'dropped') dropped.set(event.topic, (dropped.get(event.topic) ?? 0) + event.count)
  }
}
