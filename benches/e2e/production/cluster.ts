/** What the clusters of the production row have in common. */
import { Admin } from '../../../ts/index.js'
import { connectionOf } from '../connection.js'
import type { Load } from '../load.js'
import { REAL_TOPIC } from '../real/rows.js'

/** When a send is acknowledged: once all replicas in sync have written it, or once they have also synced it to disk. */
export type Flush = 'ASYNC_FLUSH' | 'SYNC_FLUSH'

export const NODES = 3
export const ADMIN = { accessKey: 'admin', secretKey: 'admin-secret' }
/** Not a super user, whose permissions would not be checked. */
export const USER = { accessKey: 'shop', secretKey: 'shop-secret' }
export const USER_KEYS = [USER.accessKey, USER.secretKey]
export const GROUP = 'follower'

/** A running cluster with its topic and its user. */
export interface Cluster {
  readonly pids: readonly number[]
  /** Starts a process with the cluster's own client, which connects with TLS as {@link USER}. */
  load(): Promise<Load>
  /** Gives back the disk space of what the consumer has read. */
  free?(): Promise<unknown>
}

/** A system that is installed. */
export interface ClusterSystem {
  readonly versions: string
  /**
   * How it makes way for the other systems. JVMs take minutes to warm up, so they are `paused` if they recover from that, and otherwise
   * run all their rounds `alone`. A cluster that starts quickly is `restarted` for each round.
   */
  readonly turns: 'restarted' | 'paused' | 'alone'
  /** Adds all that it starts to `owned`, also if it fails. */
  start(flush: Flush, owned: AsyncDisposable[]): Promise<Cluster>
}

/** Creates topic, group and user on a RocketMQ cluster of either maker, once its replicas are in sync. */
export async function setUp(nameServer: string): Promise<void> {
  await using admin = new Admin(connectionOf(nameServer, ADMIN))
  await admin.start()
  await admin.topics.create(REAL_TOPIC, { readQueueNums: 4, writeQueueNums: 4 })
  await admin.groups.create(GROUP)
  await admin.access.createUser(USER.accessKey, { password: USER.secretKey })
  await admin.access.allow(`User:${USER.accessKey}`, [
    { resource: `Topic:${REAL_TOPIC}`, actions: ['Pub', 'Sub', 'Get'], decision: 'Allow' },
    { resource: `Group:${GROUP}`, actions: ['Sub'], decision: 'Allow' }
  ])
}
