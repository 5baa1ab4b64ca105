import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, quoted } from '../../errors.js'

/** The settings of a lite group, which consumes lite topics. Brokers keep them as attributes. */
export interface LiteGroupSettings {
  /** The parent topic. It makes the group a lite group, which only lite consumers may join, and cannot be changed. @default none */
  readonly liteParent?: string
  /**
   * `shared`: several members may subscribe to a lite topic, and share its messages. `exclusive`: a new subscriber displaces the previous one.
   * `wildcard`: the group gets all lite topics, and its members subscribe to none.
   *
   * @default 'shared'
   */
  readonly liteMode?: 'shared' | 'exclusive' | 'wildcard'
}

type Attributes = Readonly<Record<string, string>>

const PARENT = 'lite.bind.topic'
const MODEL = 'lite.sub.model'
/** Its presence makes a wildcard group, even with the value `false`. */
const WILDCARD = 'lite.sub.wildcard'

/** Empty for an ordinary group. */
export function liteSettingsOf(attributes: Attributes): LiteGroupSettings {
  const liteParent = attributes[PARENT]
  if (!liteParent) return {}
  return {
    liteParent,
    liteMode: WILDCARD in attributes ? 'wildcard' : attributes[MODEL] === 'Exclusive' ? 'exclusive' : 'shared'
  }
}

/**
 * The attributes of a request, which lists changes (`+name`, `-name`).
 *
 * @param present those of the group; undefined if it is new
 * @throws InvalidArgumentError
 */
export function liteAttributeChanges(
  group: string,
  { liteParent, liteMode }: LiteGroupSettings,
  present?: Attributes
): Attributes {
  const changes: Record<string, string> = {}
  const bound = present && liteSettingsOf(present).liteParent
  if (liteParent !== undefined && liteParent !== bound) {
    checkTopic(liteParent)
    // Its offsets and members would belong to the old topic.
    if (present !== undefined) {
      const kind = bound === undefined ? 'is not a lite group' : `has the parent ${bound}`
      throw new InvalidArgumentError(`group ${group} ${kind}: delete it, or create another group for ${liteParent}`)
    }
    changes[`+${PARENT}`] = liteParent
  }
  if (liteMode === undefined) return changes
  if (!['shared', 'exclusive', 'wildcard'].includes(liteMode))
    throw new InvalidArgumentError(`liteMode must be shared, exclusive or wildcard, not ${quoted(liteMode)}`)
  if ((liteParent ?? bound) === undefined)
    throw new InvalidArgumentError(`group ${group} has no lite parent, so it cannot be ${liteMode}`)
  changes[`+${MODEL}`] = liteMode === 'exclusive' ? 'Exclusive' : 'Shared'
  if (liteMode === 'wildcard') changes[`+${WILDCARD}`] = 'true'
  else if (present?.[WILDCARD] !== undefined) changes[`-${WILDCARD}`] = ''
  return changes
}
