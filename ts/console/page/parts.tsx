import type { ComponentChildren, JSX } from 'preact'
import type { MessageFailure } from '../../message/failure.js'
import { count } from './format.js'
import { useDoubts } from './freshness.js'
import type { Page } from '../types.js'

/** An error of an action, or of a part of the view. */
export function Alert({ error }: { readonly error: string | undefined }): JSX.Element | null {
  return error === undefined ? null : (
    <p class="failure" role="alert">
      {error}
    </p>
  )
}

/** The stack of a failure, if it has one. */
export function Stack({ failure }: { readonly failure: MessageFailure | undefined }): JSX.Element | null {
  return failure?.stack === undefined ? null : (
    <pre class="stack" tabIndex={0} aria-label="Stack">
      {failure.stack}
    </pre>
  )
}

/** Stands in for data until it arrives, or until `Freshness` says why it does not. */
export function Loading(): JSX.Element | null {
  return useDoubts().errors.length > 0 ? null : <p class="quiet">Loading…</p>
}

/** Says that there is nothing, as far as the data of the view can tell. */
export function Nothing({ text }: { readonly text: string }): JSX.Element {
  const { errors, absent } = useDoubts()
  if (errors.length > 0) return <p class="quiet">Unknown at the moment.</p>
  return <p class="quiet">{absent.length > 0 ? 'Nothing on the brokers that can be reached.' : text}</p>
}

/** A column of a table. */
export interface Column<Row> {
  readonly title: string
  readonly cell: (row: Row) => ComponentChildren
  readonly kind?: 'number' | 'text' | 'name'
  /** Hides the column on narrow screens. */
  readonly isMinor?: boolean
}

/** A table, or a message if there are no rows. */
export function Table<Row>(properties: {
  readonly columns: readonly Column<Row>[]
  /** Undefined while loading. */
  readonly rows: readonly Row[] | undefined
  readonly keyOf: (row: Row) => string
  readonly empty: string
}): JSX.Element {
  const { columns, rows, keyOf, empty } = properties
  if (rows === undefined) return <Loading />
  if (rows.length === 0) return <Nothing text={empty} />
  const classOf = ({ kind, isMinor }: Column<Row>): string => `${kind ?? ''} ${isMinor ? 'minor' : ''}`.trim()
  return (
    <table>
      <thead>
        <tr>
          {columns.map(column => (
            <th key={column.title} scope="col" class={classOf(column)}>
              {column.title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(row => (
          <tr key={keyOf(row)}>
            {columns.map(column => (
              <td key={column.title} class={classOf(column)}>
                {column.cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

/** Names and values. */
export function Facts({ facts }: { readonly facts: readonly (readonly [string, ComponentChildren])[] }): JSX.Element {
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

/** The note under a list that is cut off. */
export function Rest({ of: { rows, total } }: { readonly of: Page<unknown> }): JSX.Element | null {
  return total === rows.length ? null : <p class="quiet">and {count(total - rows.length)} more</p>
}

/** Shown instead of a control that changes something. */
export function ReadOnly({ action }: { readonly action: string }): JSX.Element {
  return (
    <p class="quiet">
      This console is read-only. Start it with <code>--console-write</code> to {action}.
    </p>
  )
}
