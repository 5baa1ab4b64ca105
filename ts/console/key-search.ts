import Long from 'long'
import type { Admin } from '../admin/admin.js'
import type { StoredAt } from '../admin/messages/by-key.js'
import { compareStored } from '../admin/messages/by-key.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { InvalidArgumentError, NotSupportedError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { ListPage } from './types.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'

/** The store time, position and broker of the last message of a page. */
const CURSOR = /^(\d{1,15})-(\d{1,18})-(.+)$/

/** A page of the messages with a key, the newest first. It begins at `cursor`, or else `before` a time. */
export async function searchByKey(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<ListPage<MessageExt>> {
  const previous = lastOfPrevious(query)
  const before = query.optional('before') === undefined ? undefined : query.whole('before')
  const end = previous?.storeTimestamp ?? (before === undefined ? undefined : Math.max(0, before - 1))
  const rows: MessageExt[] = []
  try {
    for await (const message of admin.messages.readByKey(query.text('topic'), query.text('key'), { ...options, end })) {
      if (previous !== undefined && compareStored(message, previous) >= 0) continue
      if (rows.length === PAGE_ROWS) return withNext(rows)
      rows.push(message)
    }
  } catch (error) {
    // Apache's broker cannot reach some messages. This page shows those before them, and the next one says why.
    if (error instanceof NotSupportedError && rows.length > 0) return withNext(rows)
    throw error
  }
  return { rows }
}

function withNext(rows: readonly MessageExt[]): ListPage<MessageExt> {
  const { storeTimestamp, commitLogOffset, brokerName } = rows.at(-1)!
  return { rows, next: `${storeTimestamp}-${commitLogOffset.toString()}-${brokerName}` }
}

function lastOfPrevious(query: Query): StoredAt | undefined {
  const cursor = query.optional('cursor')
  if (cursor === undefined) return undefined
  const [, time, position, brokerName] = CURSOR.exec(cursor) ?? []
  if (brokerName === undefined) throw new InvalidArgumentError('cursor must be a value from an earlier response')
  return { storeTimestamp: Number(time), commitLogOffset: Long.fromString(position!), brokerName }
}
