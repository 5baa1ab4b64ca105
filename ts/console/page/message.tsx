import type { JSX } from 'preact'
import type { MessageDetails, TrackRow } from '../types.js'
import { bytes, count, time } from './format.js'
import type { Column } from './parts.js'
import { Facts, Failure, Table } from './parts.js'
import { placeOf } from './place.js'
import { Replay } from './replay.js'
import { address, isWritable } from './server.js'
import { useAnswer } from './use-answer.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'

/** What brokers and members tell of a message (`tools/admin/api/TrackType.java`). */
const FATES: Readonly<Record<string, string>> = {
  CONSUMED: 'consumed, or it was there before the group',
  CONSUMED_BUT_FILTERED: 'passed over: the group wants other tags',
  NOT_CONSUME_YET: 'not consumed yet',
  RETRYING: 'failed, and will be retried',
  DEAD_LETTER: 'failed, and became a dead letter',
  NOT_ONLINE: 'no member is connected',
  CONSUME_BROADCASTING: 'each member has all messages, and only they know',
  PULL: 'members pull by themselves, and only they know',
  UNKNOWN: 'not known'
}

const TRACK_COLUMNS: readonly Column<TrackRow>[] = [
  { title: 'Group', cell: ({ group }) => <a href={placeOf('group', { group })}>{group}</a> },
  {
    title: 'What became of it',
    cell: ({ trackType, exceptionDesc, detail = exceptionDesc }) =>
      `${FATES[trackType] ?? trackType}${detail === undefined ? '' : ` (${detail})`}`
  }
]

const PROPERTY_COLUMNS: readonly Column<readonly [string, string]>[] = [
  { title: 'Property', cell: ([name]) => name },
  { title: 'Value', cell: ([, value]) => value }
]

/** All of a message. */
export function Message({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const place = Object.fromEntries(query)
  const { answer, error } = useAnswer<MessageDetails>(address('/api/message', place))
  const topic = query.get('topic') ?? ''
  const isDead = topic.startsWith(DEAD_LETTER_PREFIX)
  return (
    <>
      <h1>Message</h1>
      <Failure error={error} />
      {answer !== undefined && (
        <>
          <Facts
            facts={[
              [
                'Topic',
                <a key="topic" href={placeOf('topic', { topic })}>
                  {topic}
                </a>
              ],
              ...(answer.origin === undefined ? [] : [['Came from', answer.origin] as const]),
              ['Stored', time(answer.storeTimestamp)],
              ['Sent', `${time(answer.bornTimestamp)} by ${answer.bornHost}`],
              ['Place', `${answer.brokerName}, queue ${answer.queueId}, offset ${answer.queueOffset}`],
              ['Id', answer.msgId],
              ['Keys', answer.keys || '–'],
              ['Tag', answer.tags || '–'],
              ['Failures', count(answer.reconsumeTimes)]
            ]}
          />
          {isDead && isWritable && (
            <Replay group={topic.slice(DEAD_LETTER_PREFIX.length)} place={place} label="Send it back" />
          )}
          <h2>
            Body <small>{`${answer.body.kind}, ${bytes(answer.bodyLength)}${answer.body.isCut ? ', cut' : ''}`}</small>
          </h2>
          <pre tabIndex={0}>{answer.body.text}</pre>
          {!isDead && <Groups place={place} />}
          <h2>Properties</h2>
          <Table columns={PROPERTY_COLUMNS} rows={answer.properties} keyOf={([name]) => name} empty="It has none." />
        </>
      )}
    </>
  )
}

function Groups({ place }: { readonly place: Readonly<Record<string, string>> }): JSX.Element {
  const { answer, error } = useAnswer<readonly TrackRow[]>(address('/api/message/groups', place))
  return (
    <>
      <h2>Groups</h2>
      <Failure error={error} />
      <Table columns={TRACK_COLUMNS} rows={answer} keyOf={({ group }) => group} empty="No group has read its topic." />
    </>
  )
}
