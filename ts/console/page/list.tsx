import type { JSX } from 'preact'
import { counted } from '../../format.js'
import { PAGE_ROWS } from '../page-rows.js'
import type { ListPage } from '../types.js'
import { count } from './format.js'
import { total } from './freshness.js'
import type { Column } from './parts.js'
import { Table } from './parts.js'
import { currentRoute, href, replaceRoute } from './route.js'
import type { Values } from './server.js'
import { address } from './server.js'
import type { ApiResult } from './use-api.js'
import { useApi } from './use-api.js'

/** The position of a view's list: the number of its first row, or the `next` of the page before. */
interface Position {
  readonly from: number
  readonly cursor: string | undefined
}

/** It is kept in the route, so that a link and the way back lead to the same page. */
function currentPosition(): Position {
  const { query } = currentRoute()
  return { from: Number(query.get('from') ?? 0), cursor: query.get('cursor') ?? undefined }
}

/** The parameters of the current route at the start of its list. */
function valuesAtStart(): Values {
  return { ...Object.fromEntries(currentRoute().query), from: undefined, cursor: undefined }
}

/** {@link useApi} for the page of a list that the route names. The request gets its `from` or `cursor`. */
export function useList<T>(path: string, values: Values, everyMs?: number, revision?: number): ApiResult<T> {
  return useApi<T>(address(path, { ...values, ...currentPosition() }), everyMs, revision)
}

/** Changes what the list of the current view contains, and returns to its first page. */
export function filterList(values: Values): void {
  replaceRoute(currentRoute().view, { ...valuesAtStart(), ...values })
}

/** A field that sets the parameter `search` of the list. */
export function Search({ label }: { readonly label: string }): JSX.Element {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={currentRoute().query.get('search') ?? ''}
      onInput={event => filterList({ search: event.currentTarget.value })}
    />
  )
}

/** A page of a list, with links to the others. A view has one such list, and fetches it with {@link useList}. */
export function List<Row>(properties: {
  /** Undefined while loading. */
  readonly page: ListPage<Row> | undefined
  readonly columns: readonly Column<Row>[]
  readonly keyOf: (row: Row) => string
  /** What a row is, such as `topic`. */
  readonly noun: string
  /** Shown if the whole list is empty. */
  readonly empty: string
}): JSX.Element {
  const { page, columns, keyOf, noun, empty } = properties
  const position = currentPosition()
  const isWhole = position.from === 0 && position.cursor === undefined && page?.next === undefined
  return (
    <>
      <Table columns={columns} rows={page?.rows} keyOf={keyOf} empty={isWhole ? empty : `No ${noun}s on this page.`} />
      {page !== undefined && <Pages page={page} position={position} noun={noun} />}
    </>
  )
}

function Pages(properties: {
  readonly page: ListPage<unknown>
  readonly position: Position
  readonly noun: string
}): JSX.Element {
  const { page, position, noun } = properties
  const { rows, total: length = 0, next } = page
  const { from, cursor } = position
  const link = (text: string, to: Partial<Position>): JSX.Element => (
    <a href={href(currentRoute().view, { ...valuesAtStart(), ...to })}>{text}</a>
  )
  const isNumbered = cursor === undefined && next === undefined && rows.length < length
  const end = from + rows.length
  const range = isNumbered && rows.length > 0 ? `${count(from + 1)}–${count(end)} of ` : ''
  return (
    <nav class="pages" aria-label="Pages">
      {cursor !== undefined && link('← First', {})}
      {from > 0 && link('← Previous', { from: Math.max(0, from - PAGE_ROWS) })}
      {length > 0 && (
        <span>
          {range}
          {total(length, all => counted(all, noun))}
        </span>
      )}
      {isNumbered && end < length && link('Next →', { from: end })}
      {next !== undefined && link('Next →', { cursor: next })}
    </nav>
  )
}
