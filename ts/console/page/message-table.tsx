import type { JSX } from 'preact'
import { failureText } from '../../admin/dead-letters/failure-reasons.js'
import type { ListPage, MessageRow } from '../types.js'
import { time } from './format.js'
import { List } from './list.js'
import type { Column } from './parts.js'
import { Table } from './parts.js'
import { href } from './route.js'

const ERROR_LENGTH = 160

/** A body preview that links to the message. */
export function messageLink({ topic, brokerName, queueId, queueOffset, preview }: MessageRow): JSX.Element {
  return (
    <a class="body" href={href('message', { topic, brokerName, queueId, queueOffset })}>
      {preview === '' ? '(empty)' : preview}
    </a>
  )
}

/** Shortens an error for a table cell; the page of the message has all of it. */
export function shortError(text: string): string {
  return text.length > ERROR_LENGTH ? `${text.slice(0, ERROR_LENGTH)}…` : text
}

/** Columns that are hidden when no row has a value. */
const OPTIONAL_COLUMNS: readonly (Column<MessageRow> & { cell: (row: MessageRow) => string })[] = [
  {
    title: 'Error',
    kind: 'text',
    cell: ({ failure }) => (failure === undefined ? '' : shortError(failureText(failure)))
  },
  { title: 'Lite topic', kind: 'name', cell: ({ liteTopic }) => liteTopic ?? '' },
  { title: 'Keys', kind: 'name', isMinor: true, cell: ({ keys }) => keys },
  { title: 'Tag', isMinor: true, cell: ({ tags }) => tags },
  { title: 'Original topic', isMinor: true, cell: ({ origin }) => origin ?? '' }
]

/** What tells the rows of messages apart. */
export function messageKey({ topic, brokerName, queueId, queueOffset, storeTimestamp }: MessageRow): string {
  // A tail can outlast its topic, whose offsets then begin again.
  return `${topic}@${brokerName}:${queueId}:${queueOffset} ${storeTimestamp}`
}

function columnsOf(rows: readonly MessageRow[] | undefined, extra?: Column<MessageRow>): Column<MessageRow>[] {
  return [
    { title: 'Stored', isMinor: true, cell: ({ storeTimestamp }) => <time>{time(storeTimestamp)}</time> },
    { title: 'Body', cell: messageLink },
    // An extra column takes the room of the least useful ones, so that the body stays readable.
    ...OPTIONAL_COLUMNS.slice(0, extra && -2).filter(({ cell }) => rows?.some(row => cell(row) !== '')),
    ...(extra === undefined ? [] : [extra])
  ]
}

/** Some messages. */
export function MessageTable(properties: {
  readonly rows: readonly MessageRow[] | undefined
  readonly empty: string
  readonly extra?: Column<MessageRow>
}): JSX.Element {
  const { rows, empty, extra } = properties
  return <Table columns={columnsOf(rows, extra)} rows={rows} keyOf={messageKey} empty={empty} />
}

/** A {@link List} of messages. */
export function MessageList(properties: {
  readonly page: ListPage<MessageRow> | undefined
  readonly empty: string
}): JSX.Element {
  const { page, empty } = properties
  return <List columns={columnsOf(page?.rows)} page={page} noun="message" keyOf={messageKey} empty={empty} />
}
