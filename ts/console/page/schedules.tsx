import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { timingText } from '../../format.js'
import type { SchedulePage, ScheduleRow } from '../types.js'
import { count, time } from './format.js'
import { List, Search, useList } from './list.js'
import type { Column } from './parts.js'
import { Alert, ReadOnly } from './parts.js'
import { href } from './route.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'

const COLUMNS: readonly Column<ScheduleRow>[] = [
  {
    title: 'Name',
    kind: 'name',
    cell: ({ name, cluster, problem }) => (
      <>
        <a href={href('schedule', { name, cluster })}>{name}</a>
        {problem !== undefined && <div class="problem">{problem}</div>}
      </>
    )
  },
  { title: 'Topic', kind: 'name', isMinor: true, cell: ({ topic }) => <a href={href('topic', { topic })}>{topic}</a> },
  { title: 'When', kind: 'name', isMinor: true, cell: timingText },
  { title: 'Next', cell: ({ paused, nextDueAt = 0 }) => (paused ? 'paused' : <time>{time(nextDueAt)}</time>) },
  { title: 'Last', isMinor: true, cell: ({ lastDueAt = 0 }) => <time>{time(lastDueAt)}</time> },
  { title: 'Missed', kind: 'number', isMinor: true, cell: ({ missed }) => count(missed) }
]

/** The schedules, with buttons to pause, resume and delete them. */
export function Schedules({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const [revision, setRevision] = useState(0)
  const { data } = useList<SchedulePage>('/api/schedules', { search }, 5_000, revision)
  const { error: failure, isRunning = false, run } = useAction<unknown>()
  const change = ({ name, cluster }: ScheduleRow, action: string): void => {
    if (action === 'delete' && !confirm(`Delete schedule ${name}?`)) return
    const changed = post(address('/api/schedules/change', { name, cluster, action }))
    run(changed.finally(() => setRevision(last => last + 1)))
  }
  const buttons = (row: ScheduleRow): JSX.Element => (
    <span class="row-tools">
      <button type="button" disabled={isRunning} onClick={() => change(row, row.paused ? 'resume' : 'pause')}>
        {row.paused ? 'Resume' : 'Pause'}
      </button>
      <button type="button" disabled={isRunning} onClick={() => change(row, 'delete')}>
        Delete
      </button>
    </span>
  )
  return (
    <>
      <h1>Schedules</h1>
      <div class="tools">
        <Search label="Search schedules" />
        {isWritable &&
          data?.clusters.map(cluster => (
            <a key={cluster} class="button" href={href('schedule', { cluster })}>
              New schedule{data.clusters.length > 1 && ` in ${cluster}`}
            </a>
          ))}
      </div>
      {[failure, ...(data?.errors ?? [])].map(each => (
        <Alert key={each} error={each} />
      ))}
      <List
        columns={isWritable ? [...COLUMNS, { title: 'Change', cell: buttons }] : COLUMNS}
        page={data}
        noun="schedule"
        keyOf={({ cluster, name }) => `${cluster} ${name}`}
        empty="No schedules."
      />
      {!isWritable && <ReadOnly action="change schedules" />}
    </>
  )
}
