import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { DelayedPage, DelayedRow } from '../types.js'
import { span } from '../../format.js'
import { count, time } from './format.js'
import { List, Search, filterList, useList } from './list.js'
import { messageKey, messageLink } from './message-table.js'
import type { Column } from './parts.js'
import { Facts, Alert, ReadOnly } from './parts.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'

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
  const values = { search: query.get('search') ?? '', key: query.get('key') ?? '' }
  const [changes, setChanges] = useState(0)
  const { data } = useList<DelayedPage>('/api/delayed', values, 5_000, changes)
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
        <input
          type="search"
          aria-label="Key"
          placeholder="Key"
          value={values.key}
          onInput={event => filterList({ key: event.currentTarget.value })}
        />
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
      <List
        columns={canCancel && isWritable ? [...COLUMNS, cancelColumn] : COLUMNS}
        page={data}
        noun="delayed message"
        keyOf={messageKey}
        empty="No delayed messages."
      />
      {data?.isPartial && (
        <p class="quiet">
          Some timer messages may be missing from all pages: Apache's broker shows only the last 500 that were sent, and
          others have a limit for those that are due in more than two days. A search by key finds them.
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
