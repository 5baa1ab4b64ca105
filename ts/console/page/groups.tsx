import type { JSX } from 'preact'
import type { GroupPage, GroupRow } from '../types.js'
import { age, count, rate } from './format.js'
import { total, useReport } from './freshness.js'
import { List, Search, useList } from './list.js'
import type { Column } from './parts.js'
import { Badge } from './problems.js'
import { href } from './route.js'

const COLUMNS: readonly Column<GroupRow>[] = [
  { title: 'Group', cell: ({ group }) => <a href={href('group', { group })}>{group}</a> },
  { title: 'Status', cell: ({ health }) => <Status health={health} /> },
  { title: 'Members', kind: 'number', isMinor: true, cell: ({ health }) => count(health?.members ?? null) },
  { title: 'Lag', kind: 'number', cell: ({ state }) => total(state?.lag ?? null) },
  { title: '5 min change', kind: 'number', isMinor: true, cell: ({ growth }) => <Growth growth={growth} /> },
  { title: 'Oldest waiting', kind: 'number', isMinor: true, cell: ({ state }) => age(state?.behindMs ?? null) },
  {
    title: 'Finished/s',
    kind: 'number',
    isMinor: true,
    cell: ({ state }) => (state === undefined ? '–' : rate(state.consumeTps))
  },
  {
    title: 'Failed/s',
    kind: 'number',
    isMinor: true,
    cell: ({ health }) => (health === undefined ? '–' : rate(health.failedTps))
  },
  { title: 'Skipped', kind: 'number', isMinor: true, cell: ({ state }) => count(state?.skipped ?? null) },
  {
    title: 'Dead letters',
    kind: 'number',
    isMinor: true,
    cell: ({ group, health }) =>
      health?.deadLetters ? (
        <a href={href('dead-letters', { group })}>{total(health.deadLetters)}</a>
      ) : (
        total(health?.deadLetters ?? null)
      )
  }
]

function Status({ health }: { readonly health: GroupRow['health'] }): JSX.Element {
  if (health === undefined) return <span class="badge">Unknown</span>
  return health.level === 'ok' && health.members === 0 ? (
    <span class="badge">Idle</span>
  ) : (
    <Badge level={health.level} />
  )
}

/** Groups with problems first, then by lag. */
export function Groups({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const { data } = useList<GroupPage>('/api/groups', { search }, 5_000)
  useReport({ error: data?.error })
  return (
    <>
      <h1>Consumer groups</h1>
      <div class="tools">
        <Search label="Search groups" />
      </div>
      <List
        columns={COLUMNS}
        page={data}
        noun="group"
        keyOf={({ group }) => group}
        empty={
          search === ''
            ? 'No consumer groups yet. A group appears when its first consumer connects.'
            : 'No group matches.'
        }
      />
    </>
  )
}

function Growth({ growth = 0 }: { readonly growth: number | undefined }): JSX.Element {
  if (growth === 0) return <>–</>
  return <span class={growth > 0 ? 'worse' : 'better'}>{`${growth > 0 ? '+' : '−'}${count(Math.abs(growth))}`}</span>
}
