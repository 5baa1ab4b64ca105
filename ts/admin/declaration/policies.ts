/** The policies of a declared user. */
import { isIP } from 'node:net'
import type { Policy } from '../cluster-state/access.js'
import { type Path, mistake } from './paths.js'
import { NOT_EXPANDED, hasPlaceholder } from './placeholders.js'
import { type Step, type Survey, differences, withoutDefaults } from './section.js'
import { type Fields, checkChoice, fieldsAt, isAbsent, listAt } from './shape.js'
import type { PolicyDeclaration } from './types.js'
import { wideningOfPolicies } from './widening.js'

const FIELDS = { resource: 'text', actions: 'texts', decision: 'text', sourceIps: 'texts' } as const
const ACTIONS = ['All', 'Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List']
const RESOURCE = /^(?:\*|(?:Topic|Group|Cluster):\S+)$/

/** What a user is to have for one resource; nothing if it is declared absent. */
export interface WantedPolicies {
  readonly path: Path
  readonly resource: string
  readonly policies: Policy[]
}

/** @throws InvalidArgumentError */
export function readPolicies(path: Path, given: unknown): WantedPolicies[] {
  const byResource = new Map<string, WantedPolicies>()
  for (const [index, each] of listAt(path, given ?? []).entries()) {
    const at = [...path, index]
    const isGone = isAbsent(at, each, ['resource'])
    const fields = isGone
      ? fieldsAt(at, each, { resource: 'text', absent: 'boolean' }, ['resource'])
      : fieldsAt(at, each, FIELDS, ['resource', 'actions'])
    const policy = { decision: 'Allow', ...fields } as Policy
    const { resource } = policy
    if (!RESOURCE.test(resource))
      throw mistake([...at, 'resource'], 'it must be like Topic:Orders, Topic:Order*, Group:billing, Cluster:* or *')
    const earlier = byResource.get(resource)
    if (earlier !== undefined && (isGone || earlier.policies.length === 0))
      throw mistake([...at, 'resource'], 'a resource that is absent cannot be listed again')
    if (earlier === undefined) byResource.set(resource, { path: at, resource, policies: [] })
    if (isGone) continue
    checkPolicy(at, policy)
    byResource.get(resource)!.policies.push(policy)
  }
  return [...byResource.values()]
}

/** Whether a declaration can give a user a policy for it. A broker stores others too. */
export function isStorableResource(resource: string): boolean {
  return RESOURCE.test(resource) && !hasPlaceholder(resource)
}

function checkPolicy(path: Path, { actions, decision, sourceIps = [] }: Policy): void {
  if (actions.length === 0) throw mistake([...path, 'actions'], `it must list some of ${ACTIONS.join(', ')}`)
  actions.forEach((action, index) => checkChoice([...path, 'actions', index], action, ACTIONS))
  checkChoice([...path, 'decision'], decision, ['Allow', 'Deny'])
  const wrong = sourceIps.findIndex(source => canonicalSource(source) === undefined)
  if (wrong >= 0)
    throw mistake(
      [...path, 'sourceIps', wrong],
      'it must be an address such as 10.0.0.1 or 2001:db8::1, or a range such as 10.0.0.0/8'
    )
}

/** As a broker lists it. */
function canonicalSource(source: string): string | undefined {
  const [, address = '', bits] = /^([^/%]+)(?:\/(0|[1-9]\d{0,2}))?$/.exec(source) ?? []
  const allBits = { 4: 32, 6: 128 }[isIP(address)]
  if (allBits === undefined || Number(bits ?? 0) > allBits) return undefined
  const host = allBits === 32 ? address : new URL(`http://[${address}]`).hostname.slice(1, -1)
  // A broker stores such an address as IPv4, but not such a range.
  if (host.startsWith('::ffff:')) return undefined
  return Number(bits ?? allBits) === allBits ? host : `${host}/${bits}`
}

/** Equal for policies that mean the same. */
function comparable({ actions, decision, sourceIps = [] }: Policy): {
  actions: string[]
  decision: string
  sourceIps: string[] | undefined
} {
  const sources = [...new Set(sourceIps.map(source => canonicalSource(source) ?? source))].toSorted()
  return {
    actions: actions.includes('All') ? ['All'] : ACTIONS.filter(action => actions.includes(action)),
    decision,
    sourceIps: sources.length > 0 ? sources : undefined
  }
}

/** Those of one resource, as the settings of a change. */
function settingsOf(policies: readonly Policy[]): Fields {
  const texts = policies
    .map(comparable)
    .map(
      ({ decision, actions, sourceIps }) =>
        `${decision} ${actions.join('+')}${sourceIps ? ` from ${sourceIps.join(' ')}` : ''}`
    )
  return { rights: policies.length === 0 ? undefined : [...new Set(texts)].toSorted() }
}

export function planPolicies(
  { admin: { access }, where }: Survey,
  user: string,
  wanted: readonly WantedPolicies[],
  present: readonly Policy[]
): Step[] {
  const subject = `User:${user}`
  const set = async (resource: string, policies: readonly Policy[], hadSome: boolean): Promise<unknown> => {
    const result = await access.allow(subject, policies, where)
    if (!hadSome) return result
    // `allow()` does not replace the `Default` policies of an account imported from ACL 1.0.
    const after = (await access.rules({ ...where, subject })).find(each => each.subject === subject)?.policies ?? []
    const isDone =
      differences(settingsOf(after.filter(each => each.resource === resource)), settingsOf(policies)).length === 0
    return isDone ? result : access.revoke(subject, { ...where, resource, onlyDefaults: true })
  }
  // Deny policies are added first and removed last, so that a wide Allow is never without its exceptions.
  return wanted
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .flatMap(({ path, resource, policies }): Step[] => {
      const [name, before] = [`${resource} of user ${user}`, present.filter(each => each.resource === resource)]
      const settings = differences(settingsOf(before), settingsOf(policies))
      if (settings.length === 0) return []
      const widens = wideningOfPolicies(before, policies)
      const change = { kind: 'policy', name, settings, ...(widens !== undefined && { widens }) } as const
      if (policies.length > 0) {
        // No name can match it, so a Deny would protect nothing. One that is stored already can be kept or deleted.
        if (hasPlaceholder(resource)) throw mistake([...path, 'resource'], NOT_EXPANDED)
        const action = before.length > 0 ? 'update' : 'create'
        return [{ change: { action, ...change }, path, run: () => set(resource, policies, before.length > 0) }]
      }
      const loss = before.some(denies) ? 'it no longer denies anything' : 'the user loses these rights'
      const run = (): Promise<unknown> => access.revoke(subject, { ...where, resource })
      return [{ change: { action: 'delete', ...change, loss }, path, run }]
    })
}

function denies({ decision }: Policy): boolean {
  return decision === 'Deny'
}

function rankOf({ policies }: WantedPolicies): number {
  return policies.length === 0 ? 2 : Number(!policies.some(denies))
}

export function describePolicy(policy: Policy): PolicyDeclaration {
  return {
    resource: policy.resource,
    actions: policy.actions,
    ...withoutDefaults(comparable(policy), { decision: 'Allow' })
  }
}
