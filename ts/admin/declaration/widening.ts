/** Decides whether a change may let a user do more than before. In doubt it says that it does. */
import { BlockList, isIPv4 } from 'node:net'
import { PermName } from '../../route/topic-route-data.js'
import type { Policy } from '../cluster-state/access.js'
import type { ChangedSetting } from './types.js'

const TOPIC_USES = [
  [PermName.READ, 'read'],
  [PermName.WRITE, 'written'],
  [PermName.INHERIT, 'used to create other topics']
] as const

/** How the changed settings of a topic widen the access to it, if they do. */
export function wideningOfTopic(changed: readonly ChangedSetting[]): string | undefined {
  const { from = 0, to = 0 } = changed.find(({ name }) => name === 'perm') ?? {}
  const gained = TOPIC_USES.filter(([bit]) => (Number(to) & ~Number(from) & bit) !== 0).map(([, use]) => use)
  return gained.length > 0 ? `the topic can be ${gained.join(' and ')}` : undefined
}

/** How the changed settings of a user widen its access, if they do. */
export function wideningOfUser(changed: readonly ChangedSetting[]): string | undefined {
  if (changed.some(({ name, to }) => name === 'userType' && to === 'Super')) return 'the user gets every permission'
  if (changed.some(({ name, from }) => name === 'userStatus' && from === 'disable')) return 'the user is let in again'
  return undefined
}

/** How replacing the policies for one resource widens the user's access, if it does. */
export function wideningOfPolicies(before: readonly Policy[], after: readonly Policy[]): string | undefined {
  const allowed = uncovered(after, before, 'Allow')
  const noLongerDenied = uncovered(before, after, 'Deny')
  const parts = [
    ...(allowed.length > 0 ? [`it allows ${allowed.join(', ')}`] : []),
    ...(noLongerDenied.length > 0 ? [`it no longer denies ${noLongerDenied.join(', ')}`] : [])
  ]
  return parts.length > 0 ? parts.join('; ') : undefined
}

/** What `policies` decide in this way and `others` do not, such as `Pub from 10.0.0.0/8`. */
function uncovered(policies: readonly Policy[], others: readonly Policy[], decision: Policy['decision']): string[] {
  const rivals = others.filter(policy => policy.decision === decision)
  const found = new Set<string>()
  for (const { actions, sourceIps = [] } of policies.filter(policy => policy.decision === decision)) {
    for (const source of sourceIps.length > 0 ? sourceIps : [undefined]) {
      const open = actions.filter(action => !rivals.some(rival => covers(rival, action, source)))
      if (open.length === 0) continue
      const stillCovered = rivals.flatMap(rival => rival.actions.filter(action => covers(rival, action, source)))
      const isPartOfAll = open.includes('All') && stillCovered.length > 0
      const what = isPartOfAll ? `actions other than ${[...new Set(stillCovered)].join('+')}` : open.join('+')
      found.add(`${what} from ${source ?? 'anywhere'}`)
    }
  }
  return [...found]
}

/** @param source undefined for all addresses */
function covers({ actions, sourceIps = [] }: Policy, action: Policy['actions'][number], source?: string): boolean {
  if (!actions.includes('All') && !actions.includes(action)) return false
  if (sourceIps.length === 0) return true
  return source !== undefined && sourceIps.some(range => contains(range, source))
}

function contains(outerText: string, innerText: string): boolean {
  const outer = rangeOf(outerText)
  const inner = rangeOf(innerText)
  if (outer.family !== inner.family || outer.bits > inner.bits) return false
  const list = new BlockList()
  try {
    list.addSubnet(outer.address, outer.bits, outer.family)
  } catch {
    // Apache's broker may list a source in a form that is no range here.
    return false
  }
  return list.check(inner.address, inner.family)
}

function rangeOf(text: string): { address: string; bits: number; family: 'ipv4' | 'ipv6' } {
  const [address = '', bits] = text.split('/')
  if (isIPv4(address)) return { address, bits: Number(bits ?? 32), family: 'ipv4' }
  return { address, bits: Number(bits ?? 128), family: 'ipv6' }
}
