import type { ClientConfig } from '../../client/client-config.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { wrapNamespace } from '../../client/namespace.js'
import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import { javaStringHash } from '../../message/java-hash.js'
import { MessageSelector } from './message-selector.js'

/** Matches all messages of a topic. */
export const SUB_ALL = '*'

/** Matches what is unlikely to be meant as one tag: other list or condition syntax, and unset variables. */
const UNUSUAL_TAG = /[\s,;|&<>=!'"`()[\]{}$*?\\]|^(?:undefined|null|NaN)$/

/**
 * Parses a selector or a tag expression: `*` or null for all messages, `A || B` for those with one of these tags
 * (`remoting/protocol/filter/FilterAPI.java#build`, `#buildSubscriptionData`).
 *
 * @throws InvalidArgumentError if it is not a string or contains no tag
 */
export function buildSubscriptionData(
  topic: string,
  given: string | null | MessageSelector,
  nowMs: number
): SubscriptionData {
  const selector = given instanceof MessageSelector ? given : MessageSelector.byTag(given)
  const { expressionType } = selector
  const expression = selector.expression ?? SUB_ALL
  if (typeof expression !== 'string') {
    throw new InvalidArgumentError(
      `the expression for topic ${topic} must be a string such as 'A || B', null for all, or a MessageSelector`
    )
  }
  const common = { classFilterMode: false, topic, subVersion: nowMs, expressionType }
  if (expressionType === 'SQL92') return { ...common, subString: expression, tagsSet: [], codeSet: [] }
  const all = expression.trim() === '' || expression.trim() === SUB_ALL
  const tags = all ? [] : [...new Set(expression.split('||').map(tag => tag.trim()))].filter(tag => tag !== '')
  if (!all && tags.length === 0) {
    throw new InvalidArgumentError(`the expression ${quoted(expression)} names no tag; use * or A || B`)
  }
  return {
    ...common,
    subString: all ? SUB_ALL : expression,
    tagsSet: tags,
    codeSet: [...new Set(tags.map(javaStringHash))]
  }
}

/**
 * Builds a subscription, with the namespace applied. A suspicious expression is logged, or becomes a process warning
 * without a logger.
 *
 * @throws InvalidArgumentError when topic or expression is invalid
 */
export function subscriptionTo(
  { namespace, logger }: Pick<ClientConfig, 'namespace' | 'logger'>,
  topic: string,
  expression: string | null | MessageSelector
): SubscriptionData {
  checkTopic(topic)
  const wireTopic = wrapNamespace(namespace, topic)
  checkTopic(wireTopic)
  const subscription = buildSubscriptionData(wireTopic, expression, Date.now())
  const warning = warningAbout(subscription)
  if (warning !== undefined && logger === undefined) process.emitWarning(warning)
  else if (warning !== undefined) logger?.warn({ topic, expression, tags: subscription.tagsSet }, warning)
  return subscription
}

/** The warning for a subscription that is unlikely to match anything, or undefined. Any string is a valid tag. */
export function warningAbout({ topic, subString, tagsSet }: SubscriptionData): string | undefined {
  if (!tagsSet.some(tag => UNUSUAL_TAG.test(tag))) return undefined
  const tags = tagsSet.map(tag => JSON.stringify(tag)).join(' or ')
  return (
    `the expression ${JSON.stringify(subString)} for topic ${topic} only matches messages whose tag is exactly ${tags}; ` +
    'tags are written as A || B, and * alone means all messages'
  )
}
