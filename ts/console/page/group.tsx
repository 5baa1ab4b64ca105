import type { JSX } from 'preact'
import type { GroupDetails, GroupMember, GroupQueue } from '../types.js'
import { age, ago, count, rate } from './format.js'
import { LagCurve } from './lag-curve.js'
import type { Column } from './parts.js'
import { Facts, Failure, Table } from './parts.js'
import { placeOf } from './place.js'
import { address } from './server.js'
import { useAnswer } from './use-answer.js'

const QUEUE_COLUMNS: readonly Column<GroupQueue>[] = [
  { title: 'Topic', cell: ({ topic }) => <a href={placeOf('topic', { topic })}>{topic}</a> },
  { title: 'Queue', cell: ({ brokerName, queueId }) => `${brokerName}:${queueId}` },
  { title: 'Lag', kind: 'number', cell: ({ lag }) => count(lag) },
  { title: 'Next of group', kind: 'number', isMinor: true, cell: ({ consumerOffset }) => count(consumerOffset) },
  { title: 'Next of queue', kind: 'number', isMinor: true, cell: ({ brokerOffset }) => count(brokerOffset) },
  { title: 'Last consumed', isMinor: true, cell: ({ lastTimestamp }) => ago(lastTimestamp) }
]

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  { title: 'Client', cell: ({ clientId }) => clientId },
  { title: 'Address', cell: member => member.address },
  { title: 'Language', isMinor: true, cell: ({ language }) => language }
]

/** One group: its lag over time, its queues and members. */
export function Group({ group }: { readonly group: string }): JSX.Element {
  const { answer, error } = useAnswer<GroupDetails>(address('/api/group', { group }), 5_000)
  return (
    <>
      <h1>{group}</h1>
      <Failure error={error} />
      {answer !== undefined && (
        <>
          <Facts
            facts={[
              ['Lag', count(answer.state.lag)],
              ['Behind', age(answer.state.behindMs)],
              ...(answer.state.expired > 0 ? [['Expired unconsumed', count(answer.state.expired)] as const] : []),
              ['Out/s', rate(answer.state.consumeTps)],
              ['Members', count(answer.members.total)],
              [
                'Dead letters',
                <a key="dead" href={placeOf('dead-letters', { group })}>
                  {count(answer.deadLetters)}
                </a>
              ]
            ]}
          />
          <h2>Lag over time</h2>
          <LagCurve curve={answer.curve} />
          <h2>Queues</h2>
          <Table
            columns={QUEUE_COLUMNS}
            rows={answer.queues.rows}
            keyOf={({ topic, brokerName, queueId }) => `${topic}@${brokerName}:${queueId}`}
            empty={
              answer.state.lag === null
                ? 'It broadcasts: each member keeps its own offsets.'
                : 'It has consumed nothing yet.'
            }
          />
          <Rest of={answer.queues} />
          <h2>Members</h2>
          <Table
            columns={MEMBER_COLUMNS}
            rows={answer.members.rows}
            keyOf={({ clientId }) => clientId}
            empty="No member is connected."
          />
          <Rest of={answer.members} />
        </>
      )}
    </>
  )
}

function Rest({ of: { rows, total } }: { readonly of: GroupDetails['queues' | 'members'] }): JSX.Element | null {
  return total === rows.length ? null : <p class="quiet">and {count(total - rows.length)} more</p>
}
