import { toError } from '../errors.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { Failed, Page } from './types.js'

/** The names that contain the search text, ignoring case. */
export function matching(names: readonly string[], query: Query): string[] {
  const search = query.optional('search')?.toLowerCase() ?? ''
  return names.filter(name => name.toLowerCase().includes(search))
}

/** One page of a list, starting at `from`. Only its rows are described, which limits the requests to brokers. */
export async function pageOf<Item, Row>(
  items: readonly Item[],
  query: Query,
  describe: (item: Item) => Row | Promise<Row>
): Promise<Page<Row>> {
  const from = query.whole('from', 0)
  return { total: items.length, rows: await Promise.all(items.slice(from, from + PAGE_ROWS).map(describe)) }
}

/** The result, or the error as a value, so that one failing broker does not hide other rows. */
export async function orFailed<T>(request: Promise<T>): Promise<T | Failed> {
  try {
    return await request
  } catch (error) {
    return { error: toError(error).message }
  }
}
