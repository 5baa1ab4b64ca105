/** What the version in a response header tells. This package's servers send that of 5.5.0, and Apache's proxy 0. */

// The ordinals of these releases' snapshots in `common/MQVersion.java`.
const FIRST_5X = 412
const FIRST_5_3_2 = 476
const FIRST_5_3_4 = 480
const FIRST_5_5_0 = 512

/** Whether it is that of a server before 5.0, which no proxy is. */
export function isBefore5(version: number): boolean {
  return version > 0 && version < FIRST_5X
}

/** Whether the server is certain to know the language `NODE_JS` (`remoting/protocol/LanguageCode.java`). */
export function knowsNodeJs(version: number): boolean {
  return version >= FIRST_5_3_2
}

/**
 * Whether the broker appends the properties of a list's header to those of each message, where they replace the
 * message's own (`store/MessageExtEncoder.java#encode` of 5.3.1). A proxy does not tell that of its brokers.
 */
export function copiesListHeader(version: number): boolean {
  return version > 0 && version < FIRST_5_3_4
}

/** Whether the broker knows the field `suspend` (`remoting/protocol/header/ChangeInvisibleTimeRequestHeader.java`). */
export function knowsSuspend(version: number): boolean {
  return version >= FIRST_5_5_0
}
