// No imports: the console's page uses these types, and has none of Node's.

/** One copy of a broker. */
export interface Replica {
  /** The id that the controller granted. Routes list the master as 0 instead. */
  readonly id: number
  /** `host:port` */
  readonly address: string
  /** Whether its heartbeats reach the controller. */
  readonly alive: boolean
  /** Whether it is in the in-sync set, whose members sends wait for. */
  readonly inSync: boolean
  /** Whether it is known to have every acknowledged message, and so can be elected. The same as `inSync` under Apache's controller. */
  readonly eligible: boolean
  /** True if it is alive but would be a poor master, for example because its disk hangs or its clock is wrong. */
  readonly impaired?: boolean
  /** True if it is `impaired` only by its clock. It can still take over from a master that is drained. */
  readonly wrongClock?: boolean
  /** True if it is alive and the master role belongs on its node, which is so only with several replica groups. */
  readonly preferred?: boolean
  /** True if it is alive and its node is being drained. */
  readonly draining?: boolean
  /** True for a standby, which copies the log but never joins the in-sync set. Unknown for one that the controller has not heard from. */
  readonly standby?: boolean
}

/** The replicas that share a broker name, as the controller sees them. */
export interface ReplicaGroup {
  readonly brokerName: string
  /** The replica that was elected last. It is not `alive` while no other can take over. */
  readonly master: Replica | undefined
  /** Rises with every election. */
  readonly masterEpoch: number
  /** Sorted by id, the master included. */
  readonly replicas: readonly Replica[]
  /** While there is no master: why, and what to do. Apache's controller does not report it. */
  readonly noMasterCause: string | undefined
  /** True if the role does not move to the preferred replica by itself, because of a hand-over. */
  readonly held?: boolean
  /** Set while the master, a former single broker, has the only copy. By default it acknowledges sends alone until another has one. */
  readonly awaitsFirstCopy?: true
}

/** One controller, as it reports itself. */
export interface ControllerStatus {
  /** `host:port` at which it was asked. */
  readonly address: string
  /**
   * Only a `'leader'` and a `'follower'` vote. A `'learner'` is catching up, a `'waiting'` one has not joined a cluster, and a
   * `'failed'` one cannot work. Apache's controllers, and those of earlier releases, report only the first two.
   */
  readonly state: 'leader' | 'follower' | 'learner' | 'waiting' | 'failed' | 'unreachable'
  /** Whether it belongs to a majority with a leader. */
  readonly hasQuorum: boolean
  /** The identity of its cluster, if it has one. */
  readonly clusterId: string | undefined
  /** What is wrong, and what to do about it. */
  readonly problem: string | undefined
  /** Why it keeps refusing brokers, such as one with a removed or foreign directory. Only a leader of this package reports that. */
  readonly refusals?: readonly string[]
  /** The name servers of its cluster. Apache's controllers, and those of earlier releases, report none of the following. */
  readonly peers?: readonly string[]
  /** The peers that do not vote yet. */
  readonly joining?: readonly string[]
  /** Whether it was started with other peers than its cluster has now. */
  readonly hasOutdatedPeers?: boolean
  /** `host:port` of the brokers in its process; `undefined` while it opens its store. */
  readonly brokers?: readonly string[] | undefined
  /** The names of the replica groups that it knows. */
  readonly brokerNames?: readonly string[]
}
