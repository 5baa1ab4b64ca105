/** The tags of a filter. A sender may use any text as a tag, and a filter with a wrong one skips messages for good. */
import { InvalidArgumentError, excerpt } from '../../errors.js'
import { isOneTag } from '../../message/typed-topic.js'

/** Matches all messages of a topic. */
export const SUB_ALL = '*'

/** What a text stands for in the filters of other systems, and the form that it has here. The first match applies. */
const OTHER_SYNTAX: readonly (readonly [RegExp, string])[] = [
  [/^(?:undefined|null|NaN|\[object .*)$|^\$|\$\{|\{\{/, "looks like an unset variable; '*' selects all messages"],
  [
    /[*?]|^\^|^\/.*\/$|(?:^|[./])[#+>](?:[./]|$)/,
    "is a pattern, which tags lack; list them as in A || B, or pass '*' alone"
  ],
  [/[<>=]|^!|\s(?:is|in|like|between)\s/i, 'is a condition; pass it to MessageSelector.bySql()'],
  [/[\s,;|&'"`，；｜、]|^[([{]/, 'looks like several tags; a message has one tag, and A || B selects either']
]

/**
 * The tag that a text names. In double quotes it is read as JSON, and may have any character.
 *
 * @param defined the tags of the topic's definition, which need no quotes
 * @throws InvalidArgumentError if it seems to mean something else than one tag, or no filter can select that tag
 */
export function tagOf(topic: string, text: string, defined: readonly string[] = []): string {
  if (defined.includes(text)) return text
  const shown = excerpt(JSON.stringify(text))
  const literal = unquoted(text)
  const tag = literal ?? text
  const [, advice] = (literal === undefined && OTHER_SYNTAX.find(([syntax]) => syntax.test(text))) || []
  // Brokers split an expression at ||, and trim its parts. The two control characters separate properties.
  const isSelectable = isOneTag(tag) && tag !== SUB_ALL && !tag.includes('\u0001') && !tag.includes('\u0002')
  if (advice === undefined && isSelectable) return tag
  const problem =
    advice ?? 'can match no tag, which must not be blank or *, have || in it, or begin or end with a space'
  const escape = isSelectable ? `. If that really is the tag, keep the double quotes around it: '${shown}'` : ''
  throw new InvalidArgumentError(`${shown} in the filter of topic ${topic} ${problem}${escape}`)
}

/** The expression that selects exactly these tags. It is sorted, because the members of a group must have the same. */
export function expressionFor(tags: Iterable<string>): string {
  return [...tags].toSorted().map(written).join(' || ')
}

function written(tag: string): string {
  return OTHER_SYNTAX.some(([syntax]) => syntax.test(tag)) ? JSON.stringify(tag) : tag
}

function unquoted(text: string): string | undefined {
  try {
    return text.startsWith('"') ? String(JSON.parse(text)) : undefined
  } catch {
    return undefined
  }
}
