import type { JSX } from 'preact'
import { failureText } from '../../admin/dead-letters/failure-reasons.js'
import type { GiveUpOutcome } from '../../client/blocking.js'
import type { BlockingRow, Page } from '../types.js'
import { count } from './format.js'
import { shortError } from './message-table.js'
import type { Column } from './parts.js'
import { Alert, ReadOnly, Rest, Table } from './parts.js'
import { href } from './route.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'

const OUTCOMES: Readonly<Record<GiveUpOutcome, string>> = {
  dead: 'The message is a dead letter, and later ones go on.',
  done: 'The message has succeeded at its last attempt.',
  pending: 'The message becomes a dead letter when its last attempt fails.'
}

const COLUMNS: readonly Column<BlockingRow>[] = [
  {
    title: 'Message',
    kind: 'name',
    cell: ({ topic, brokerName, queueId, queueOffset, keys, msgId }) => (
      <a href={href('message', { topic, brokerName, queueId, queueOffset })}>{keys || msgId}</a>
    )
  },
  { title: 'Position', kind: 'name', isMinor: true, cell: positionText },
  { title: 'Blocks', kind: 'name', isMinor: true, cell: ({ blocks }) => blocks },
  { title: 'Attempts', kind: 'number', cell: ({ attempts }) => count(attempts) },
  { title: 'Last error', kind: 'text', cell: ({ failure }) => (failure ? shortError(failureText(failure)) : '–') }
]

/** The messages at which an orderly group is stuck, each with a button that makes it a dead letter. */
export function Blocking(properties: { readonly group: string; readonly page: Page<BlockingRow> }): JSX.Element | null {
  const { group, page } = properties
  const { result, error, isRunning = false, run } = useAction<{ outcome: GiveUpOutcome }>()
  if (page.total === 0 && result === undefined && error === undefined) return null
  const giveUp = ({ topic, brokerName, queueId, queueOffset, keys, msgId }: BlockingRow): void => {
    if (!confirm(`Make message ${keys || msgId} a dead letter? Later ones then run before it.`)) return
    run(post(address('/api/group/give-up', { group, topic, brokerName, queueId, queueOffset })))
  }
  const action: Column<BlockingRow> = {
    title: 'Action',
    cell: row => (
      <button type="button" class="danger" disabled={isRunning} onClick={() => giveUp(row)}>
        Make it a dead letter
      </button>
    )
  }
  return (
    <>
      <h2>Blocking messages</h2>
      <Alert error={error} />
      {result !== undefined && <p role="status">{OUTCOMES[result.outcome]}</p>}
      <Table
        columns={isWritable ? [...COLUMNS, action] : COLUMNS}
        rows={page.rows}
        keyOf={positionText}
        empty="No message blocks this group."
      />
      <Rest of={page} />
      {!isWritable && <ReadOnly action="make one a dead letter" />}
    </>
  )
}

function positionText({ topic, brokerName, queueId, queueOffset }: BlockingRow): string {
  return `${topic} ${brokerName}:${queueId}, offset ${queueOffset}`
}
