/**
 * What each kind and release of server can do. Every part of the client asks this table, and
 * docs/reference/compatibility.md shows it to users. This package's servers send the version of 5.5.0, and name what
 * they can do beyond that in the response to a heartbeat (`client/broker-features.ts`).
 *
 * @packageDocumentation
 */

/**
 * Whether a broker treats a message in a list as it does a single one.
 *
 * - `safe`: it does.
 * - `unchecked`: it checks no permission for the topic of a list (`acl/plain/PlainAccessValidator.java` of 5.0.0).
 * - `lossy`: besides that, with DLedger it gives concurrent lists the same offsets, and never delivers the later ones
 *   (`store/dledger/DLedgerCommitLog.java` of 4.8.0).
 * - `unknown`: nothing is known of this server.
 */
export type ListSafety = 'safe' | 'unchecked' | 'lossy' | 'unknown'

/** One row of the table. */
export interface Capabilities {
  readonly lists: ListSafety
  /**
   * Whether a broker appends the properties of a list's header to those of each message, where they replace the
   * message's own (`store/MessageExtEncoder.java#encode` of 5.3.1). A proxy does not tell that of its brokers.
   */
  readonly copiesListHeader: boolean
  /** Whether a broker never responds to a request that it does not know (`AdminBrokerProcessor.java` of 4.9.0). */
  readonly brokerIgnoresUnknown: boolean
  /** The same for a name server (`namesrv/processor/DefaultRequestProcessor.java` of 4.9.7). */
  readonly nameServerIgnoresUnknown: boolean
  /** Whether a name server can give a broker its permission to write again. */
  readonly knowsAddWritePerm: boolean
  /** Whether a broker fails on a retry that names no limit (`SendMessageProcessor.java#handleRetryAndDLQ` of 4.9.2). */
  readonly needsRetryLimit: boolean
  /** A broker without timers accepts them, and delivers them at once. */
  readonly hasTimers: boolean
  /** Whether topics have attributes, such as a type. A broker without them accepts and ignores them. */
  readonly hasAttributes: boolean
  /**
   * Whether a search by time finds the first message at or after it, and not the nearest (`store/ConsumeQueue.java` of
   * 5.1.0).
   */
  readonly searchesExactly: boolean
  /** Whether a broker can say that a group has no offset. Otherwise it returns 0 for a young queue. */
  readonly reportsMissingOffsets: boolean
  /** Whether a signature may cover the field `_UNIQUE_KEY_QUERY` (`acl/plain/PlainAccessResource.java` of 5.0.0). */
  readonly signsQueryFlag: boolean
  /** Whether it is certain to know the language `NODE_JS` (`remoting/protocol/LanguageCode.java`). */
  readonly knowsNodeJs: boolean
  /**
   * Whether a broker takes a job back without counting an attempt (`ChangeInvisibleTimeRequestHeader.java#suspend`).
   */
  readonly knowsSuspend: boolean
}

/**
 * A server that tells no version. It is refused nothing, because it may well have it, and nothing is taken for granted
 * that only makes the client faster.
 */
const UNKNOWN: Capabilities = {
  lists: 'unknown',
  copiesListHeader: false,
  brokerIgnoresUnknown: false,
  nameServerIgnoresUnknown: false,
  knowsAddWritePerm: true,
  needsRetryLimit: false,
  hasTimers: true,
  hasAttributes: true,
  searchesExactly: true,
  reportsMissingOffsets: false,
  signsQueryFlag: true,
  knowsNodeJs: false,
  knowsSuspend: false
}

/** Apache's proxy often tells no version. It has had a remoting port only since 5.1.0. */
const PROXY: Capabilities = { ...UNKNOWN, lists: 'safe' }

const OLDEST: Capabilities = {
  lists: 'lossy',
  copiesListHeader: true,
  brokerIgnoresUnknown: true,
  nameServerIgnoresUnknown: true,
  knowsAddWritePerm: false,
  needsRetryLimit: true,
  hasTimers: false,
  hasAttributes: false,
  searchesExactly: false,
  reportsMissingOffsets: false,
  signsQueryFlag: false,
  knowsNodeJs: false,
  knowsSuspend: false
}

/** What each release has changed. A version is the ordinal of the release's snapshot in `common/MQVersion.java`. */
const CHANGES: readonly (readonly [release: string, version: number, changes: Partial<Capabilities>])[] = [
  ['4.9.0', 392, { lists: 'unchecked' }],
  ['4.9.1', 394, { brokerIgnoresUnknown: false }],
  ['4.9.2', 396, { knowsAddWritePerm: true }],
  ['4.9.3', 398, { needsRetryLimit: false }],
  [
    '5.0.0',
    412,
    { nameServerIgnoresUnknown: false, hasTimers: true, hasAttributes: true, reportsMissingOffsets: true }
  ],
  ['5.1.0', 432, { lists: 'safe', signsQueryFlag: true }],
  ['5.1.1', 434, { searchesExactly: true }],
  ['5.3.2', 476, { knowsNodeJs: true }],
  ['5.3.4', 480, { copiesListHeader: false }],
  ['5.5.0', 512, { knowsSuspend: true }],
  ['after 5.x', 611, { lists: 'unknown' }]
]

const ROWS = [{ from: 1, capabilities: OLDEST }]
for (const [, from, changes] of CHANGES) ROWS.push({ from, capabilities: { ...ROWS.at(-1)!.capabilities, ...changes } })

/**
 * @param version that in the header of a response
 * @param isProxy whether the response is known to be the own one of Apache's proxy
 */
export function capabilitiesOf(version: number, isProxy = false): Capabilities {
  return ROWS.findLast(({ from }) => from <= version)?.capabilities ?? (isProxy ? PROXY : UNKNOWN)
}
