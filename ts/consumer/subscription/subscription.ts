import { isSet } from 'node:util/types'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { wrapNamespace } from '../../client/namespace.js'
import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import { javaStringHash } from '../../message/java-hash.js'
import { MessageSelector } from './message-selector.js'
import { SUB_ALL, tagOf } from './tags.js'

export { SUB_ALL }

/** `*` or null for all messages, tags as in `A || B` or as a list, or a selector. */
export type Filter = string | readonly string[] | null | MessageSelector

/**
 * Parses a filter (`remoting/protocol/filter/FilterAPI.java#build`, `#buildSubscriptionData`).
 *
 * @param defined the tags of the topic's definition
 * @throws InvalidArgumentError if it has another type, names no tag, or seems to mean something else than tags
 */
export function buildSubscriptionData(
  topic: string,
  given: Filter,
  nowMs: number,
  defined?: readonly string[]
): SubscriptionData {
  const { expressionType, expression } =
    given instanceof MessageSelector ? given : ({ expressionType: 'TAG', expression: given } as const)
  const common = { classFilterMode: false, topic, subVersion: nowMs, expressionType }
  if (expressionType === 'SQL92') return { ...common, subString: String(expression), tagsSet: [], codeSet: [] }
  const parts = partsOf(topic, expression ?? SUB_ALL)
  if (parts.length === 1 && parts[0] === SUB_ALL) return { ...common, subString: SUB_ALL, tagsSet: [], codeSet: [] }
  const tags = [...new Set(parts.map(part => tagOf(topic, part, defined)))]
  // Brokers know neither lists nor quotes, and the members of a group must have the same expression.
  const isPlain = typeof expression === 'string' && !expression.includes('"')
  const subString = isPlain ? expression : tags.toSorted().join(' || ')
  return { ...common, subString, tagsSet: tags, codeSet: [...new Set(tags.map(javaStringHash))] }
}

function partsOf(topic: string, expression: unknown): string[] {
  if (typeof expression === 'string') {
    const parts = expression.split('||').map(part => part.trim())
    const named = parts.filter(part => part !== '')
    if (named.length > 0) return named
    throw new InvalidArgumentError(`the filter ${quoted(expression)} of topic ${topic} names no tag; use * or A || B`)
  }
  if (!Array.isArray(expression) && !isSet(expression)) {
    throw new InvalidArgumentError(
      `the filter of topic ${topic} must be '*', tags as in 'A || B' or ['A', 'B'], or a MessageSelector, ` +
        `not ${quoted(expression)}`
    )
  }
  const items: unknown[] = [...expression]
  if (items.length > 0 && items.every(item => typeof item === 'string')) return items.map(item => item.trim())
  throw new InvalidArgumentError(`the filter of topic ${topic} must list one or more tags, not ${quoted(items)}`)
}

/** Builds a subscription, with the namespace applied. @throws InvalidArgumentError if topic or filter is invalid */
export function subscriptionTo(
  namespace: string | undefined,
  topic: string,
  filter: Filter,
  defined?: readonly string[]
): SubscriptionData {
  checkOneTopic(topic)
  const wireTopic = wrapNamespace(namespace, topic)
  checkTopic(wireTopic)
  return buildSubscriptionData(wireTopic, filter, Date.now(), defined)
}

/** @throws InvalidArgumentError if it is not the name of one topic */
export function checkOneTopic(topic: string): void {
  const isSeveral =
    typeof topic === 'string' ? /[*#>,^]|\s\|\|/.test(topic) : typeof topic === 'object' && topic !== null
  if (!isSeveral) return checkTopic(topic)
  throw new InvalidArgumentError(
    `the topic must be one name or definition, not ${quoted(topic)}; there are no lists or patterns of topics, so ` +
      'make one call for each'
  )
}

/** Whether two subscriptions to a topic select the same messages. */
export function selectsSame(first: SubscriptionData, second: SubscriptionData): boolean {
  return selectionOf(first) === selectionOf(second)
}

function selectionOf({ expressionType, tagsSet, subString }: SubscriptionData): string {
  return `${expressionType} ${tagsSet.length > 0 ? tagsSet.toSorted().join('||') : subString}`
}
