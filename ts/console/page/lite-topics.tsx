import type { JSX } from 'preact'
import { counted } from '../../format.js'
import type { LiteTopicList, LiteTopicRow } from '../types.js'
import { ago, count } from './format.js'
import type { Column } from './parts.js'
import { Alert, Search, Table } from './parts.js'
import { href, replaceRoute } from './route.js'
import { address } from './server.js'
import { useApi } from './use-api.js'

function columnsOf(topic: string): Column<LiteTopicRow>[] {
  return [
    { title: 'Name', cell: ({ name }) => <a href={href('tail', { topic, liteTopic: name })}>{name}</a> },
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
  const [after, from] = [query.get('after') ?? '', query.get('from') ?? '']
  const { data, error } = useApi<LiteTopicList>(address('/api/lite-topics', { ...values, after, from }), 5_000)
  return (
    <>
      <h2>Lite topics</h2>
      <div class="tools">
        <Search view="topic" label="Search by prefix" query={query} />
        <label>
          <input
            type="checkbox"
            checked={values.byLag}
            onChange={event => replaceRoute('topic', { ...values, byLag: event.currentTarget.checked })}
          />{' '}
          Largest lag first
        </label>
      </div>
      <Alert error={error} />
      {(data !== undefined || error === undefined) && (
        <Table
          columns={columnsOf(topic)}
          rows={data?.rows}
          keyOf={({ name, brokerName }) => `${name}@${brokerName}`}
          empty={
            data?.total !== 0
              ? 'No more lite topics.'
              : values.search === ''
                ? 'No lite topics yet. A message creates one.'
                : 'No lite topic matches.'
          }
        />
      )}
      {data !== undefined && data.total > 0 && (
        <nav class="pages" aria-label="Pages">
          {after + from !== '' && <a href={href('topic', values)}>← First</a>}
          <span>{counted(data.total, 'lite topic')}</span>
          {data.next !== undefined && <a href={href('topic', { ...values, ...data.next })}>Next →</a>}
        </nav>
      )}
    </>
  )
}
