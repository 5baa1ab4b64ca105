import type { JSX } from 'preact'
import { failureText } from '../../admin/dead-letters/failure-reasons.js'
import type { MessageStatus } from '../../admin/status/types.js'
import { statusText } from '../../admin/status/types.js'
import type { MessageDetails } from '../types.js'
import { bytes, count, time } from './format.js'
import type { Column } from './parts.js'
import { Facts, Stack, Table } from './parts.js'
import { href } from './route.js'
import { Replay } from './replay.js'
import { address } from './server.js'
import { useApi } from './use-api.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'

const STATUS_COLUMNS: readonly Column<MessageStatus>[] = [
  {
    title: 'Group',
    cell: ({ group }) => (group === undefined ? 'none yet' : <a href={href('group', { group })}>{group}</a>)
  },
  {
    title: 'State',
    cell: status => (
      <>
        {statusText(status)}
        {status.failure !== undefined && <div class="failure">{failureText(status.failure)}</div>}
      </>
    )
  }
]

const PROPERTY_COLUMNS: readonly Column<readonly [string, string]>[] = [
  { title: 'Property', cell: ([name]) => <Verbatim text={name} /> },
  { title: 'Value', cell: ([, value]) => <Verbatim text={value} /> }
]

/** A sender's text, with its spaces and line breaks. */
function Verbatim({ text }: { readonly text: string }): JSX.Element {
  return <span class="verbatim">{text}</span>
}

/** The details of one message. */
export function Message({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const position = Object.fromEntries(query)
  const { data } = useApi<MessageDetails>(address('/api/message', position))
  const topic = query.get('topic') ?? ''
  const isDead = topic.startsWith(DEAD_LETTER_PREFIX)
  return (
    <>
      <h1>Message</h1>
      {data !== undefined && (
        <>
          {data.failure !== undefined && (
            <section class="reason" aria-label="Failure reason">
              <strong>{data.failure.name}</strong>
              <div class="body">{data.failure.message}</div>
              <Stack failure={data.failure} />
              <div class="quiet">
                Failed at {time(data.failure.timestamp)} on {data.failure.clientId}
              </div>
            </section>
          )}
          <Facts
            facts={[
              [
                'Topic',
                <a key="topic" href={href('topic', { topic })}>
                  {topic}
                </a>
              ],
              ...(data.liteTopic === undefined
                ? []
                : [
                    [
                      'Lite topic',
                      <a key="lite" href={href('tail', { topic: data.origin ?? topic, liteTopic: data.liteTopic })}>
                        {data.liteTopic}
                      </a>
                    ] as const
                  ]),
              ...(data.origin === undefined ? [] : [['Original topic', data.origin] as const]),
              ['Stored', time(data.storeTimestamp)],
              ['Sent', `${time(data.bornTimestamp)} by ${data.bornHost}`],
              ['Position', `${data.brokerName}, queue ${data.queueId}, offset ${data.queueOffset}`],
              ['Message id', data.msgId],
              ...(data.originalMsgId === undefined ? [] : [['Original id', data.originalMsgId] as const]),
              ['Keys', <Verbatim key="keys" text={data.keys || '–'} />],
              ['Tag', <Verbatim key="tags" text={data.tags || '–'} />],
              ['Failed attempts', count(data.reconsumeTimes)]
            ]}
          />
          {isDead && <Replay group={topic.slice(DEAD_LETTER_PREFIX.length)} selection={position} label="Replay" />}
          <h2>
            Body <small>{`${data.body.kind}, ${bytes(data.bodyLength)}${data.body.isCut ? ', truncated' : ''}`}</small>
          </h2>
          <pre tabIndex={0}>{data.body.text}</pre>
          <Groups position={position} />
          <h2>Properties</h2>
          <Table columns={PROPERTY_COLUMNS} rows={data.properties} keyOf={([name]) => name} empty="No properties." />
        </>
      )}
    </>
  )
}

function Groups({ position }: { readonly position: Readonly<Record<string, string>> }): JSX.Element {
  const { data } = useApi<{ groups: readonly MessageStatus[] }>(address('/api/message/groups', position), 5_000)
  return (
    <>
      <h2>Groups</h2>
      <Table
        columns={STATUS_COLUMNS}
        rows={data?.groups}
        keyOf={({ group = '' }) => group}
        empty="No group consumes this topic."
      />
    </>
  )
}
