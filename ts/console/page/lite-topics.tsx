import type { JSX } from 'preact'
import type { LiteTopicRow, MessageRow, Page } from '../types.js'
import { ago, count } from './format.js'
import { List, Search, filterList, useList } from './list.js'
import { MessageList } from './message-table.js'
import type { Column } from './parts.js'
import { href } from './route.js'
import { isWritable } from './server.js'

function columnsOf(topic: string): Column<LiteTopicRow>[] {
  return [
    { title: 'Name', cell: ({ name }) => <a href={href('lite-topic', { topic, liteTopic: name })}>{name}</a> },
    { title: 'Messages', kind: 'number', cell: ({ minOffset, maxOffset }) => count(maxOffset - minOffset) },
    { title: 'Last message', kind: 'number', isMinor: true, cell: ({ lastTimestamp }) => ago(lastTimestamp) },
    {
      title: 'Lag',
      kind: 'number',
      cell: ({ lag }) => (Object.keys(lag).length === 0 ? '–' : count(Math.max(...Object.values(lag))))
    },
    {
      title: 'Furthest behind',
      isMinor: true,
      cell: ({ lag }) => {
        const [group, waiting = 0] = Object.entries(lag).sort(([, a], [, b]) => b - a)[0] ?? []
        return waiting === 0 ? '–' : <a href={href('group', { group })}>{group}</a>
      }
    }
  ]
}

/** The lite topics of a parent, as a section of its page. */
export function LiteTopics({ topic, query }: { readonly topic: string; readonly query: URLSearchParams }): JSX.Element {
  const values = { topic, search: query.get('search') ?? '', byLag: query.get('byLag') === 'true' }
  const { data } = useList<Page<LiteTopicRow>>('/api/lite-topics', values, 5_000)
  return (
    <>
      <h2>Lite topics</h2>
      <div class="tools">
        <Search label="Search by prefix" />
        <label>
          <input
            type="checkbox"
            checked={values.byLag}
            onChange={event => filterList({ byLag: event.currentTarget.checked })}
          />{' '}
          Largest lag first
        </label>
      </div>
      <List
        columns={columnsOf(topic)}
        page={data}
        noun="lite topic"
        keyOf={({ name, brokerName }) => `${name}@${brokerName}`}
        empty={values.search === '' ? 'No lite topics yet. A message creates one.' : 'No lite topic matches.'}
      />
    </>
  )
}

/** All messages of one lite topic, the newest first. */
export function LiteTopic({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const values = { topic: query.get('topic') ?? '', liteTopic: query.get('liteTopic') ?? '' }
  const { data } = useList<Page<MessageRow>>('/api/lite-topics/messages', values, 5_000)
  return (
    <>
      <h1>
        {values.liteTopic} in <a href={href('topic', { topic: values.topic })}>{values.topic}</a>
      </h1>
      <p class="tools">
        <a class="button" href={href('tail', values)}>
          Live tail
        </a>
        {isWritable && (
          <a class="button" href={href('publish', values)}>
            Publish
          </a>
        )}
      </p>
      <MessageList page={data} empty="This lite topic has no messages." />
    </>
  )
}
