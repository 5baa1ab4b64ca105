import type { JSX } from 'preact'
import { limitsText } from '../../client/group-limits.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import type { Failed, GroupDetails, GroupMember, GroupQueue, MessageRow } from '../types.js'
import { Blocking } from './blocking.js'
import { Chart } from './chart.js'
import { age, count, rate } from './format.js'
import { total } from './freshness.js'
import { MessageTable } from './message-table.js'
import type { Column } from './parts.js'
import { Facts, Alert, Rest, Table } from './parts.js'
import { Problems } from './problems.js'
import { href } from './route.js'
import { address, isWritable } from './server.js'
import { useApi } from './use-api.js'

const QUEUE_COLUMNS: readonly Column<GroupQueue>[] = [
  { title: 'Topic', cell: ({ topic }) => <a href={href('topic', { topic })}>{topic}</a> },
  {
    title: 'Queue',
    cell: ({ topic, brokerName, queueId, lite }) =>
      lite ? (
        <a href={href('topic', { topic, byLag: true })}>lite topics on {brokerName}</a>
      ) : (
        `${brokerName}:${queueId}`
      )
  },
  { title: 'Lag', kind: 'number', cell: ({ lag }) => count(lag) },
  { title: 'Oldest waiting', kind: 'number', isMinor: true, cell: ({ behindMs }) => age(behindMs) },
  { title: 'Committed offset', kind: 'number', isMinor: true, cell: ({ consumerOffset }) => count(consumerOffset) },
  { title: 'End offset', kind: 'number', isMinor: true, cell: ({ brokerOffset }) => count(brokerOffset) }
]

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  { title: 'Client', cell: ({ clientId }) => clientId },
  { title: 'Address', isMinor: true, cell: member => member.address },
  { title: 'Language', isMinor: true, cell: ({ language }) => language },
  {
    title: 'Queues',
    kind: 'number',
    isMinor: true,
    cell: ({ activity }) => (activity?.queues ? count(activity.queues) : '–')
  },
  { title: 'OK/s', kind: 'number', cell: ({ activity }) => (activity ? rate(activity.okTps) : '–') },
  { title: 'Failed/s', kind: 'number', cell: ({ activity }) => (activity ? rate(activity.failedTps) : '–') },
  {
    title: 'Failed in 1 h',
    kind: 'number',
    isMinor: true,
    cell: ({ activity }) => (activity ? count(activity.failedLastHour) : '–')
  }
]

const OUTCOME_COLUMN: Column<MessageRow> = {
  title: 'Outcome',
  kind: 'name',
  isMinor: true,
  cell: ({ topic, attempts }) => (topic.startsWith(DEAD_LETTER_PREFIX) ? 'dead letter' : `retry ${attempts}`)
}

const TOPIC_COLUMN: Column<MessageRow> = { title: 'Topic', kind: 'name', isMinor: true, cell: ({ topic }) => topic }

/** One group: its problems, failures, members, lag and queues. */
export function Group({ group }: { readonly group: string }): JSX.Element {
  const { data } = useApi<GroupDetails>(address('/api/group', { group }), 5_000)
  return (
    <>
      <h1>{group}</h1>
      {data !== undefined && (
        <>
          <Problems problems={data.problems} />
          <Facts
            facts={[
              ['Lag', total(data.state.lag)],
              ['Fetched', total(data.state.inflight)],
              ['Oldest waiting', age(data.state.behindMs)],
              ...(data.state.expired > 0 ? [['Expired unconsumed', total(data.state.expired)] as const] : []),
              ...(data.state.skipped ? [['Skipped by its filter', count(data.state.skipped)] as const] : []),
              ...(data.limits === undefined ? [] : [['Limits per broker', limitsFact(data.limits)] as const]),
              ['Retries in back-off', delayedFact(data.delayedRetries)],
              ['Finished/s', rate(data.state.consumeTps)],
              ['Failed/s', rate(data.failedTps)],
              [
                'Members',
                count(data.members.total === 0 && data.queues.rows.some(({ lite }) => lite) ? null : data.members.total)
              ],
              [
                'Dead letters',
                <a key="dead" href={href('dead-letters', { group })}>
                  {total(data.deadLetters)}
                </a>
              ]
            ]}
          />
          <p class="tools">
            <a class="button" href={href('dead-letters', { group })}>
              Dead letters by reason
            </a>
            {isWritable && (
              <a class="button" href={href('reset', { group })}>
                Reset offsets
              </a>
            )}
          </p>
          <Blocking group={group} page={data.blocking} />
          <h2>Recent failures</h2>
          <Messages rows={data.failures} extra={OUTCOME_COLUMN} empty="No retries or dead letters are stored." />
          <h2>Oldest waiting message</h2>
          <Messages
            rows={data.oldest}
            extra={TOPIC_COLUMN}
            empty={
              data.state.lag === null
                ? 'Unknown for a broadcasting group.'
                : data.state.lag > 0 && data.queues.rows.some(({ lite }) => lite)
                  ? "It is in one of the lite topics, which the parent's page lists by lag."
                  : 'No messages are waiting.'
            }
          />
          <h2>Members</h2>
          <Table
            columns={MEMBER_COLUMNS}
            rows={data.members.rows}
            keyOf={({ clientId }) => clientId}
            empty={
              data.queues.rows.some(({ lite }) => lite) ? 'Unknown for this lite group.' : 'No members are connected.'
            }
          />
          <Rest of={data.members} />
          <h2>Lag over time</h2>
          <Chart
            times={data.curve.times}
            lines={[{ label: 'Lag', color: '--accent', values: data.curve.lags }]}
            format={count}
          />
          <h2>Queues</h2>
          <Table
            columns={QUEUE_COLUMNS}
            rows={data.queues.rows}
            keyOf={({ topic, brokerName, queueId }) => `${topic}@${brokerName}:${queueId}`}
            empty={
              data.state.lag === null
                ? 'This group broadcasts, so each member keeps its own offsets.'
                : 'This group has not consumed anything yet.'
            }
          />
          <Rest of={data.queues} />
        </>
      )}
    </>
  )
}

function delayedFact(delayed: GroupDetails['delayedRetries']): JSX.Element | string {
  if ('error' in delayed) return <span title={delayed.error}>{count(null)}</span>
  if (delayed.isComplete) return count(delayed.count)
  return delayed.count > 0 ? `at least ${count(delayed.count)}` : count(null)
}

function limitsFact(limits: NonNullable<GroupDetails['limits']>): string {
  return limitsText(limits) + (limits.reached === undefined ? '' : ` (reached: ${limitsText(limits, limits.reached)})`)
}

function Messages(properties: {
  readonly rows: readonly MessageRow[] | Failed
  readonly empty: string
  readonly extra: Column<MessageRow>
}): JSX.Element {
  const { rows, ...rest } = properties
  return 'error' in rows ? <Alert error={rows.error} /> : <MessageTable rows={rows} {...rest} />
}
