import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { DelayedPage, DelayedRow } from '../types.js'
import { span } from '../../format.js'
import { count, time } from './format.js'
import { Search } from './list.js'
import { messageLink } from './message-table.js'
import type { Column } from './parts.js'
import { Facts, Alert, ReadOnly, Table } from './parts.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'
import { useApi } from './use-api.js'

const COLUMNS: readonly Column<DelayedRow>[] = [
  {
    title: 'Due',
    cell: ({ due }) => (
      <>
        in {span(due - Date.now())}
        <div class="quiet minor">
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
  const [changes, setChanges] = useState(0)
  const { data } = useApi<DelayedPage>(address('/api/delayed', { search }), 5_000, changes)
  const action = useAction<unknown>()
  const cancel = ({ topic, brokerName, queueId, queueOffset, target, keys, msgId }: DelayedRow): void => {
    if (!confirm(`Cancel message ${keys || msgId}? Topic ${target} will never get it.`)) return
    const request = post(address('/api/delayed/cancel', { topic, brokerName, queueId, queueOffset }))
    action.run(request.finally(() => setChanges(last => last + 1)))
  }
  const cancelColumn: Column<DelayedRow> = {
    title: 'Action',
    cell: row =>
      row.canCancel && (
        <button type="button" disabled={action.isRunning} onClick={() => cancel(row)}>
          Cancel
        </button>
      )
  }
  const canCancel = data?.rows.some(row => row.canCancel) === true
  return (
    <>
      <h1>Delayed messages</h1>
      <div class="tools">
        <Search label="Search topics" />
      </div>
      <Alert error={action.error} />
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
        columns={canCancel && isWritable ? [...COLUMNS, cancelColumn] : COLUMNS}
        rows={data?.rows}
        keyOf={({ topic, brokerName, queueId, queueOffset }) => `${topic}@${brokerName}:${queueId}:${queueOffset}`}
        empty="No delayed messages."
      />
      {data?.isPartial && (
        <p class="quiet">
          Timer messages that are due earlier may be missing. Apache's broker shows only the last 500 that were sent.
        </p>
      )}
      {data?.rows.some(row => row.canCancel === false) && (
        <p class="quiet">
          A message can be cancelled if its broker has <code>recallMessageEnable=true</code>.
        </p>
      )}
      {canCancel && !isWritable && <ReadOnly action="cancel a message" />}
    </>
  )
}
