import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { FailureReason } from '../../admin/dead-letters/failure-reasons.js'
import type { DeadLetterDetails, DeadLetterRow, Page } from '../types.js'
import { ago, count } from './format.js'
import { total } from './freshness.js'
import { List, Search, useList } from './list.js'
import { MessageList, shortError } from './message-table.js'
import type { Column } from './parts.js'
import { Facts, Loading, Rest, Stack, Table } from './parts.js'
import { href } from './route.js'
import { Replay } from './replay.js'
import { deadLetterTopicOf } from '../../message/topics.js'

const COLUMNS: readonly Column<DeadLetterRow>[] = [
  {
    title: 'Group',
    cell: ({ group, count: found }) => (
      <>
        <a href={href('dead-letters', { group })}>{group}</a>
        {'error' in found && <div class="failure">{found.error}</div>}
      </>
    )
  },
  { title: 'Top reason', cell: ({ topReason = '–' }) => shortError(topReason) },
  {
    title: 'Pending',
    kind: 'number',
    cell: ({ count: found }) => ('error' in found ? '–' : total(found.waiting))
  },
  {
    title: 'Stored',
    kind: 'number',
    isMinor: true,
    cell: ({ count: found }) => ('error' in found ? '–' : total(found.all))
  }
]

/** The groups that have dead letters, or the dead letters of one group. */
export function DeadLetters({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const group = query.get('group')
  return group === null ? <GroupList query={query} /> : <DeadLettersOf key={group} group={group} query={query} />
}

function GroupList({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const search = query.get('search') ?? ''
  const { data } = useList<Page<DeadLetterRow>>('/api/dead-letters', { search }, 10_000)
  return (
    <>
      <h1>Dead letters</h1>
      <div class="tools">
        <Search label="Search groups" />
      </div>
      <List
        columns={COLUMNS}
        page={data}
        noun="group"
        keyOf={row => row.group}
        empty={search === '' ? 'No group has dead letters.' : 'No group matches.'}
      />
    </>
  )
}

function DeadLettersOf({ group, query }: { readonly group: string; readonly query: URLSearchParams }): JSX.Element {
  const [replays, setReplays] = useState(0)
  const reason = query.get('reason') ?? undefined
  const { data } = useList<DeadLetterDetails>('/api/dead-letters/group', { group, reason }, undefined, replays)
  const columns: readonly Column<FailureReason>[] = [
    {
      title: 'Reason',
      cell: row => (
        <a href={href('dead-letters', { group, reason: row.reason })} aria-current={row.reason === reason}>
          {shortError(row.reason)}
        </a>
      )
    },
    { title: 'Count', kind: 'number', cell: row => total(row.count) },
    { title: 'Last failed', isMinor: true, cell: ({ latest }) => ago(latest?.timestamp ?? 0) }
  ]
  return (
    <>
      <h1>
        Dead letters of <a href={href('group', { group })}>{group}</a>
      </h1>
      {data === undefined && <Loading />}
      {data !== undefined && (
        <>
          <Facts
            facts={[
              ['Pending', total(data.count.waiting)],
              ['Replayed', total(Math.max(0, data.count.all - data.count.waiting))],
              [
                'Stored',
                data.count.all === 0 ? (
                  total(0)
                ) : (
                  <a key="stored" href={href('messages', { topic: deadLetterTopicOf(group) })}>
                    {total(data.count.all)}
                  </a>
                )
              ]
            ]}
          />
          {data.sampled > 0 && (
            <>
              <h2>Reasons {data.sampled < data.count.waiting && <small>of the newest {count(data.sampled)}</small>}</h2>
              <Table columns={columns} rows={data.reasons.rows} keyOf={row => row.reason} empty="" />
              <Rest of={data.reasons} />
            </>
          )}
          <h2>
            {reason === undefined ? 'Pending dead letters' : shortError(reason)}{' '}
            {reason !== undefined && (
              <small>
                <a href={href('dead-letters', { group })}>Show all reasons</a>
              </small>
            )}
          </h2>
          <Stack failure={data.reasons.rows.find(row => row.reason === reason)?.latest} />
          <Replay
            key={reason}
            group={group}
            selection={{ reason }}
            label={reason === undefined ? 'Replay all' : 'Replay all with this reason'}
            isDisabled={data.letters.total === 0}
            onEnd={() => setReplays(last => last + 1)}
          />
          <MessageList page={data.letters} empty="No pending dead letters." />
        </>
      )}
    </>
  )
}
