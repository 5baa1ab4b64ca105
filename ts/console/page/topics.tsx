import type { JSX } from 'preact'
import { exactSpan, size } from '../../format.js'
import type { Page, TopicDetails, TopicQueue, TopicRow, TopicStorage } from '../types.js'
import { ago, count, rate } from './format.js'
import { total } from './freshness.js'
import { List, Search, filterList, useList } from './list.js'
import { LiteTopics } from './lite-topics.js'
import { TopicActions } from './messages.js'
import type { Column } from './parts.js'
import { Facts, Nothing, Table } from './parts.js'
import { href } from './route.js'
import { address } from './server.js'
import { useApi } from './use-api.js'

const STORAGE: readonly (readonly [title: string, text: (storage: TopicStorage) => JSX.Element | string])[] = [
  ['Size', ({ bytes }) => total(bytes, size)],
  ['Retention', ({ retentionsMs }) => retentionsMs.map(exactSpan).join(', ')],
  ['Oldest message', ({ oldestTimestamp }) => ago(oldestTimestamp)]
]

const COLUMNS: readonly Column<TopicRow>[] = [
  {
    title: 'Topic',
    cell: ({ topic, stats }) => (
      <>
        <a href={href('topic', { topic })}>{topic}</a>
        {'error' in stats && <div class="failure">{stats.error}</div>}
      </>
    )
  },
  { title: 'Messages', kind: 'number', cell: ({ stats }) => ('error' in stats ? '–' : total(stats.messages)) },
  { title: 'In/s', kind: 'number', cell: ({ stats }) => ('error' in stats ? '–' : total(stats.putTps, rate)) },
  ...STORAGE.map(([title, text]): Column<TopicRow> => ({
    title,
    kind: 'number',
    isMinor: true,
    cell: ({ stats }) => ('error' in stats || stats.storage === null ? '–' : text(stats.storage))
  })),
  {
    title: 'Last message',
    kind: 'number',
    isMinor: true,
    cell: ({ stats }) => ('error' in stats ? '–' : ago(stats.lastTimestamp))
  },
  {
    title: 'Queues',
    kind: 'number',
    isMinor: true,
    cell: ({ stats }) => ('error' in stats ? '–' : total(stats.queues))
  }
]

/** Topics by name. */
export function Topics({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const values = { search: query.get('search') ?? '', all: query.get('all') === 'true' }
  const { data } = useList<Page<TopicRow>>('/api/topics', values, 5_000)
  return (
    <>
      <h1>Topics</h1>
      <div class="tools">
        <Search label="Search topics" />
        <label>
          <input
            type="checkbox"
            checked={values.all}
            onChange={event => filterList({ all: event.currentTarget.checked })}
          />{' '}
          Include system topics
        </label>
      </div>
      <List
        columns={COLUMNS}
        page={data}
        noun="topic"
        keyOf={({ topic }) => topic}
        empty={
          values.search === ''
            ? 'No topics yet. Create one with: rocketmq-native topics create Orders'
            : 'No topic matches.'
        }
      />
    </>
  )
}

const QUEUE_COLUMNS: readonly Column<TopicQueue>[] = [
  { title: 'Broker', cell: ({ brokerName }) => brokerName },
  { title: 'Queue', kind: 'number', cell: ({ queueId }) => queueId },
  { title: 'Oldest offset', kind: 'number', isMinor: true, cell: ({ minOffset }) => count(minOffset) },
  { title: 'Next offset', kind: 'number', cell: ({ maxOffset }) => count(maxOffset) },
  { title: 'Last message', cell: ({ lastTimestamp }) => ago(lastTimestamp) }
]

const PRIORITY: Column<TopicQueue> = {
  title: 'Priority',
  kind: 'number',
  cell: ({ priority }) => count(priority ?? null)
}

/** One topic with its queues and groups. */
export function Topic({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const topic = query.get('topic') ?? ''
  const { data } = useApi<TopicDetails>(address('/api/topic', { topic }), 5_000)
  const storage = data?.stats.storage
  return (
    <>
      <h1>{topic}</h1>
      {data !== undefined && (
        <>
          <Facts
            facts={[
              ['Messages', total(data.stats.messages)],
              ['In/s', total(data.stats.putTps, rate)],
              ...(storage ? STORAGE.map(([title, text]) => [title, text(storage)] as const) : []),
              ['Last message', ago(data.stats.lastTimestamp)]
            ]}
          />
          <p class="tools">
            <a class="button" href={href('messages', { topic })}>
              Browse messages
            </a>
            <TopicActions topic={topic} />
          </p>
          {data.isParent && <LiteTopics topic={topic} query={query} />}
          <h2>Groups</h2>
          {data.groups.length === 0 && <Nothing text="No group consumes this topic." />}
          <ul class="names">
            {data.groups.map(group => (
              <li key={group}>
                <a href={href('group', { group })}>{group}</a>
              </li>
            ))}
          </ul>
          <h2>Queues</h2>
          <Table
            columns={
              data.queues.some(({ priority }) => priority !== undefined) ? [...QUEUE_COLUMNS, PRIORITY] : QUEUE_COLUMNS
            }
            rows={data.queues}
            keyOf={({ brokerName, queueId }) => `${brokerName}:${queueId}`}
            empty="This topic has no queues."
          />
        </>
      )}
    </>
  )
}
