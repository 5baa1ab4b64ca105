import type { JSX } from 'preact'
import type { DelayedPage, DelayedRow } from '../types.js'
import { span } from '../../format.js'
import { count, time } from './format.js'
import { messageLink } from './messages.js'
import type { Column } from './parts.js'
import { Facts, Failure, Search, Table } from './parts.js'
import { address } from './server.js'
import { useAnswer } from './use-answer.js'

const COLUMNS: readonly Column<DelayedRow>[] = [
  {
    title: 'Comes',
    cell: ({ due }) => (
      <>
        in {span(due - Date.now())}
        <div class="quiet">{time(due)}</div>
      </>
    )
  },
  { title: 'To topic', cell: ({ target }) => target },
  { title: 'Body', cell: messageLink },
  { title: 'Keys', isMinor: true, cell: ({ keys }) => keys }
]

/** What waits for its time. */
export function Delayed({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const { answer, error } = useAnswer<DelayedPage>(address('/api/delayed', { search }), 5_000)
  return (
    <>
      <h1>Delayed messages</h1>
      <div class="tools">
        <Search view="delayed" label="Search topics" query={query} />
      </div>
      <Failure error={error} />
      {answer?.errors.map(each => (
        <Failure key={each} error={each} />
      ))}
      {answer !== undefined && answer.counts.length > 0 && (
        <Facts
          facts={answer.counts.map(({ brokerName, what, count: waiting }) => [
            `${what} at ${brokerName}`,
            `${count(waiting)} waiting`
          ])}
        />
      )}
      <Table
        columns={COLUMNS}
        rows={answer?.rows}
        keyOf={({ topic, brokerName, queueId, queueOffset }) => `${topic}@${brokerName}:${queueId}:${queueOffset}`}
        empty="Nothing waits."
      />
      <p class="quiet">
        These are the next messages of each delay level, and those of the last 500 timer messages that still wait.
      </p>
    </>
  )
}
