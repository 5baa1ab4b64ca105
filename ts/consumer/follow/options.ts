import type { CLIENT_OPTIONS } from '../../client/client-config.js'
import type { OptionsInput } from '../../options.js'
import type { ExactTime } from '../../time.js'
import type { MessageSelector } from '../subscription/message-selector.js'
import type { AnyTopic } from '../../message/typed-topic.js'
import type { TagFilter } from '../subscription/defined-topics.js'

/**
 * What `follow()` reads.
 *
 * @group Supporting types, not for direct use
 */
export interface FollowTarget {
  /** The topic, or the parent of the lite topic. It need not exist yet. */
  readonly topic: string
  /** The lite topic. It need not exist yet. @default all queues of the topic */
  readonly liteTopic?: string | undefined
  /** Tags such as `A || B` or a list, or a `MessageSelector`. Not for a lite topic. @default all messages */
  readonly filter?: string | readonly string[] | MessageSelector | undefined
  /**
   * Where to start: at the `'first'` stored message, at the `'end'` as it is when `follow()` is called, at a store
   * time, or after the message that had this `cursor`. A `Last-Event-ID` header can be passed as it is, also if it is
   * missing or empty.
   * @default 'first'
   */
  readonly from?: 'first' | 'end' | Date | ExactTime | (string & {}) | readonly string[] | null | undefined
  /** Ends the loop, without an error. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `follow()`: what to read, and those of all clients. @interface */
export type FollowOptions = FollowTarget & OptionsInput<typeof CLIENT_OPTIONS>

/**
 * The options of `follow()` for a topic's definition.
 *
 * @group Supporting types, not for direct use
 */
export type TopicFollowOptions<Topic extends AnyTopic, Tag extends string> = Omit<FollowOptions, 'topic' | 'filter'> & {
  readonly topic: Topic
  readonly filter?: TagFilter<Tag> | undefined
}
