import type { JSX } from 'preact'
import type { DelayedPage, DelayedRow } from '../types.js'
import { span } from '../../format.js'
import { count, time } from './format.js'
import { messageLink } from './message-table.js'
import type { Column } from './parts.js'
import { Facts, Alert, Search, Table } from './parts.js'
import { address } from './server.js'
import { useApi } from './use-api.js'

const COLUMNS: readonly Column<DelayedRow>[] = [
  {
    title: 'Due',
    cell: ({ due }) => (
      <>
        in {span(due - Date.now())}
        <div class="quiet">
          <time>{time(due)}</time>
        </div>
      </>
    )
  },
  { title: 'Topic', kind: 'name', cell: ({ target }) => target },
  { title: 'Body', cell: messageLink },
  { title: 'Keys', isMinor: true, cell: ({ keys }) => keys }
]

/** Pending delayed messages. */
export function Delayed({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const { data, error } = useApi<DelayedPage>(address('/api/delayed', { search }), 5_000)
  return (
    <>
      <h1>Delayed messages</h1>
      <div class="tools">
        <Search view="delayed" label="Search topics" query={query} />
      </div>
      <Alert error={error} />
      {data?.errors.map(each => (
        <Alert key={each} error={each} />
      ))}
      {data !== undefined && data.counts.length > 0 && (
        <Facts
          facts={data.counts.map(({ brokerName, what, count: waiting }) => [
            `${what} on ${brokerName}`,
            `${count(waiting)} waiting`
          ])}
        />
      )}
      <Table
        columns={COLUMNS}
        rows={data?.rows}
        keyOf={({ topic, brokerName, queueId, queueOffset }) => `${topic}@${brokerName}:${queueId}:${queueOffset}`}
        empty="No delayed messages."
      />
      <p class="quiet">
        The list has the next messages of each delay level, and the pending ones among the last 500 timer messages.
      </p>
    </>
  )
}
