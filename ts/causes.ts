/**
 * Why a server has refused a request. This package's servers say so in a field of the response. Apache's servers and
 * earlier releases have only their remarks, which this file matches.
 */

/** The causes that code decides by. The first six are values of the field `cause` (`crates/codec/src/refusal.rs`). */
export type RefusalCause =
  | 'notMaster'
  | 'quota'
  | 'exists'
  | 'notFound'
  | 'noMessage'
  /** A numbered attempt would overtake one that is not stored, or be stored behind a later one. */
  | 'outOfSequence'
  /** An attribute to remove is absent, or one that cannot be changed is there. */
  | 'attributeConflict'
  | 'noTopicRetention'
  /** A table has changed between counting and copying it. */
  | 'tornPage'
  /** A queue has no stored offset of the group. */
  | 'noOffset'
  /** The topic has no queue with the id of a send. */
  | 'noQueue'
  | 'delayTooLong'
  /** The slot of a timer message has begun. */
  | 'recallTooLate'
  /** A message or a list exceeds the broker's `maxMessageSize`. */
  | 'tooLarge'
  /** Apache's proxy has found that a message does not fit the `message.type` of its topic. */
  | 'wrongMessageType'
  /** Apache's broker gets more sends than it can store, or a hosted service more than its rate limit allows. */
  | 'overloaded'
  /** The group has `consumeEnable=false`. */
  | 'groupDisabled'

/** What a cause is read from. */
export interface Refusal {
  readonly responseCode: number
  readonly requestCode: number
  readonly remark: string
  readonly fields: Readonly<Record<string, string>>
}

const SYSTEM_ERROR = 1
const FLOW_CONTROL = 215

/** For a topic, a group, a user and a policy. */
const NOT_FOUND_RESPONSE_CODES: ReadonlySet<number> = new Set([17, 26, 3001, 3002])

const REMARKS: readonly (readonly [RefusalCause, RegExp])[] = [
  ['notMaster', /is not its master now|is a slave or read-only here|is read-only now|could not forward the request to/],
  ['noMessage', /can not find message by the offset/],
  ['attributeConflict', /attempt to (?:delete a nonexistent|update an unchangeable)/],
  ['noTopicRetention', /unsupported key: retention\.ms/],
  // For a list, Apache's broker passes on an exception of its encoder.
  ['tooLarge', /msg body length limit|message (?:body )?size exceeded|minWritableBytes\(\d+\) exceeds maxCapacity/],
  ['wrongMessageType', /^TopicMessageType validate failed/],
  ['tornPage', /IndexOutOfBoundsException/],
  ['noOffset', /consumer group <.*> not exist/i],
  ['noQueue', /request queueId\[\d+\] is illegal/],
  ['delayTooLong', /^timer message illegal/],
  ['recallTooLate', /^recall failed, timestamp invalid/],
  ['overloaded', /busy, start flow control for a while/],
  ['groupDisabled', /^subscription group no permission|Consumer group is not allowed to consume/]
]

/** The cause of a refusal, if it is one that code decides by. */
export function causeOf({ responseCode, requestCode, remark, fields }: Refusal): RefusalCause | undefined {
  if (NOT_FOUND_RESPONSE_CODES.has(responseCode)) return 'notFound'
  if (fields['cause'] !== undefined) return fields['cause'] as RefusalCause
  if (responseCode === FLOW_CONTROL) return 'overloaded'
  // Changes of users and policies all fail with one code.
  if (responseCode === SYSTEM_ERROR && requestCode >= 3001 && requestCode <= 3010) {
    if (/^User:.* already exists$|\buser is existed/s.test(remark)) return 'exists'
    if (/^User:.* (?:does not exist$|has no policy for )|\bis not exist/s.test(remark)) return 'notFound'
  }
  return REMARKS.find(([, pattern]) => pattern.test(remark))?.[0]
}

/**
 * The limit that has refused a request. The protocol puts it in front of the remark, which proxies and gRPC pass on
 * too.
 */
export function quotaOf(remark: string): string | undefined {
  return /^\[QUOTA (\w+)\]/.exec(remark)?.[1]
}

/**
 * Whether a slave has lost its master while it passed the request on, so that the master may have served it. Released
 * brokers tell this only in the remark.
 */
export function isLostForward(remark: string): boolean {
  return remark.includes('could not forward the request to')
}

/**
 * Whether Apache's broker has refused a send because its queue of sends is full, or is being emptied. The response to a
 * stored list waits in that queue too, and is then dropped (`SendMessageProcessor.java#sendBatchMessage`).
 */
export function dropsListResponses(remark: string): boolean {
  return remark.startsWith('[OVERLOAD]') || remark.startsWith('[PCBUSY_CLEAN_QUEUE]')
}

/** Whether a successful response to a commit says that the broker has ignored it, because a reset is pending. */
export function isCommitIgnored(remark: string | undefined): boolean {
  return remark === 'Offset has been previously reset'
}

/**
 * Whether Apache's proxy has refused a pop, which it reads as a pull
 * (`proxy/remoting/activity/PullMessageActivity.java`). A JVM may leave out the text of the `NullPointerException`, but
 * the proxy adds its region to every response.
 */
export function isPopReadAsPull({ responseCode, remark, fields }: Omit<Refusal, 'requestCode'>): boolean {
  if (responseCode !== SYSTEM_ERROR) return false
  return remark === '' ? 'MSG_REGION' in fields : remark.includes('PullMessageRequestHeader')
}

const DENIAL_OF_PROXY =
  /^(?:check signature failed|username cannot be null|User:.* (?:is not found|is disabled|has no permission))/
const DENIAL_OF_PLAIN_ACL = /^(?:[\w.]+\.)?AclException: /

/** Whether access was denied with code 1 instead of 16, as by Apache's proxy or by a broker with `plain_acl.yml`. */
export function isDenialAsSystemError(responseCode: number, remark = ''): boolean {
  return responseCode === SYSTEM_ERROR && (DENIAL_OF_PROXY.test(remark) || DENIAL_OF_PLAIN_ACL.test(remark))
}

/** How Apache's authorization refuses a request for which it has no rule, from 5.5.1 on. */
export function saysNoRule(remark = ''): boolean {
  return remark.startsWith('authorization context is empty')
}

/** Whether Apache's broker has discarded a pop as expired. It has the code of an empty poll. */
export function saysPopExpired(remark = ''): boolean {
  return remark.endsWith('timeout too much')
}

/** Why access was refused. */
export type Denial =
  | { readonly cause: 'unsigned' | 'wrongSignature' | 'unknownUser' | 'disabledUser' | 'noPermission' }
  | {
      readonly cause: 'resource'
      readonly kind: string
      readonly name: string
      /** Any of these would be enough. Apache's broker names none. */
      readonly actions: readonly string[]
    }

/**
 * The cause of a response with code NO_PERMISSION (16), by the remarks of Apache's broker: those of ACL 2.0
 * (`auth/authentication/chain/DefaultAuthenticationHandler.java`,
 * `auth/authorization/chain/AclAuthorizationHandler.java`) and of ACL 1.0 (`acl/plain/PlainPermissionManager.java`).
 * This package's broker repeats them for Apache's tools.
 */
export function denialOf(remark: string): Denial | undefined {
  if (/username cannot be null|no accesskey is configured/i.test(remark)) return { cause: 'unsigned' }
  if (/signature/i.test(remark)) return { cause: 'wrongSignature' }
  if (/^User:.* not found\.|no acl config for/i.test(remark)) return { cause: 'unknownUser' }
  if (/^User:.* is disabled\./.test(remark)) return { cause: 'disabledUser' }
  const denied = /has no permission to access (Topic|Group|Cluster)?(\S*) from/.exec(remark)
  if (denied !== null) {
    const actions = /, (?:no policy allows|a policy denies) (\w+(?: or \w+)*)/.exec(remark)?.[1]?.split(' or ') ?? []
    return { cause: 'resource', kind: denied[1] ?? '', name: denied[2]!, actions }
  }
  return /no default permission|no permission/i.test(remark) ? { cause: 'noPermission' } : undefined
}

/**
 * Whether a response with code NO_PERMISSION (16) is about who sent the request, not about what it asks for. Apache's
 * broker and released ones tell this only in the remark.
 */
export function isUnauthenticated(remark: string): boolean {
  // A denial of access quotes a name, which may have any word in it.
  if (remark.includes('has no permission to access')) return false
  const cause = denialOf(remark)?.cause
  return remark.startsWith('authentication failed') || (cause !== undefined && cause !== 'noPermission')
}

/** The dead-letter topic that a refused pull may not read. Older brokers create those without that permission. */
export function unreadableDeadLetterTopic(remark: string): string | undefined {
  return /^the topic\[(%DLQ%.+)\] pulling message is forbidden/.exec(remark)?.[1]
}

/** How a requester refuses a reply that only asks whether it waits. */
export const NO_LONGER_WAITS = 'the request no longer waits'

/** Whether a broker has passed that refusal on. Apache's does not. */
export function isNoLongerAwaited(text: string): boolean {
  return text.includes(NO_LONGER_WAITS)
}
