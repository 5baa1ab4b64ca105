/** The types of the arguments of `subscribeBatches()`. */
import type { MessageExt } from '../../message/message-ext.js'
import type { AnyTopic, TagOf, TopicMessage } from '../../message/typed-topic.js'
import type { Received } from '../config/deserializer.js'
import type { TagFilter } from '../subscription/defined-topics.js'
import type { MessageSelector } from '../subscription/message-selector.js'
import type { BatchLimits } from './batch-rules.js'
import type { OrderlyOptions } from './listeners.js'

/** The options of `subscribeBatches()`. */
export type BatchOptions<Message extends MessageExt = MessageExt> = BatchLimits & Partial<OrderlyOptions<Message>>

/**
 * The filter that goes with a topic's name, or with its definition.
 *
 * @group Supporting types, not for direct use
 */
export type BatchFilter<Topic> = Topic extends AnyTopic
  ? TagFilter<TagOf<Topic>>
  : string | readonly string[] | null | MessageSelector

/**
 * A message of a batch: of the tags that the filter selects, or for a topic's name with the value of the schema.
 *
 * @group Supporting types, not for direct use
 */
export type BatchMessage<Topic, Filter, Value> = Topic extends AnyTopic
  ? TopicMessage<
      Topic,
      Filter extends readonly (infer Tag extends string)[] ? Tag : Filter extends TagOf<Topic> ? Filter : TagOf<Topic>
    >
  : // The index keeps the compiler from inferring the value from a handler. `NoInfer` would need TypeScript 5.4.
    Received<[Value][Value extends unknown ? 0 : never]>
