import type { JSX } from 'preact'
import type { GroupPage, GroupRow } from '../types.js'
import { age, count, rate } from './format.js'
import type { Column } from './parts.js'
import { Failure, Pages, Search, Table } from './parts.js'
import { placeOf } from './place.js'
import { address } from './server.js'
import { useAnswer } from './use-answer.js'

const COLUMNS: readonly Column<GroupRow>[] = [
  { title: 'Group', cell: ({ group }) => <a href={placeOf('group', { group })}>{group}</a> },
  { title: 'Lag', kind: 'number', cell: ({ state }) => count(state?.lag ?? null) },
  { title: 'Grew in 5 min', kind: 'number', cell: ({ growth }) => <Growth growth={growth} /> },
  {
    title: 'Out/s',
    kind: 'number',
    isMinor: true,
    cell: ({ state }) => (state === undefined ? '–' : rate(state.consumeTps))
  },
  {
    title: 'Behind',
    kind: 'number',
    isMinor: true,
    cell: ({ state }) => age(state?.behindMs ?? null)
  }
]

/** Groups by name, the furthest behind first. */
export function Groups({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const from = Number(query.get('from') ?? 0)
  const { answer, error } = useAnswer<GroupPage>(address('/api/groups', { search, from }), 5_000)
  return (
    <>
      <h1>Consumer groups</h1>
      <div class="tools">
        <Search view="groups" label="Search groups" query={query} />
      </div>
      <Failure error={error ?? answer?.error} />
      <Table columns={COLUMNS} rows={answer?.rows} keyOf={({ group }) => group} empty="There is no such group." />
      <Pages view="groups" values={{ search }} from={from} total={answer?.total} />
    </>
  )
}

function Growth({ growth = 0 }: { readonly growth: number | undefined }): JSX.Element {
  if (growth === 0) return <>–</>
  return <span class={growth > 0 ? 'worse' : 'better'}>{`${growth > 0 ? '+' : '−'}${count(Math.abs(growth))}`}</span>
}
