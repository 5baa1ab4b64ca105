import type { JSX } from 'preact'
import type { Problem } from '../types.js'
import { href } from './route.js'

const LABELS = { ok: 'OK', warning: 'Warning', fault: 'Fault' }

/** The severity of a finding or a group. */
export function Badge({ level }: { readonly level: Problem['level'] }): JSX.Element {
  return <span class={`badge ${level}`}>{LABELS[level]}</span>
}

/** Findings with their advice. */
export function Problems(properties: {
  readonly problems: readonly Problem[]
  /** Links each finding to its group or topic. */
  readonly hasLinks?: boolean
}): JSX.Element | null {
  const { problems, hasLinks = false } = properties
  if (problems.length === 0) return null
  return (
    <ul class="problems" aria-label="Problems">
      {problems.map(problem => {
        const { level, what, advice } = problem
        const text = `${what[0]!.toUpperCase()}${what.slice(1)}`
        return (
          <li key={what} class={level}>
            <Badge level={level} />
            <div>
              {hasLinks ? <a href={targetOf(problem)}>{text}</a> : text}
              <div class="quiet">{advice}</div>
            </div>
          </li>
        )
      })}
    </ul>
  )
}

function targetOf({ group, topic }: Problem): string {
  if (group !== undefined) return href('group', { group })
  return topic === undefined ? href('brokers') : href('topic', { topic })
}
