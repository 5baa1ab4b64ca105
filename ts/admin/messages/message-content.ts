/** The property in which a replayed message keeps the `msgId` of the message that first failed. */
export const ORIGINAL_MSG_ID = '__ORIGINAL_MSG_ID'

/** The property in which a replayed message names its dead letter. Several groups may have one with the same `msgId`. */
export const REPLAY_OF = '__REPLAY_OF'

/** The value of {@link REPLAY_OF}. */
export function letterName(deadLetterTopic: string, msgId: string): string {
  return `${deadLetterTopic}/${msgId}`
}
