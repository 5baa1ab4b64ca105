import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { quotaState, quotaSubject } from '../format.js'
import { pageOf } from './pages.js'
import type { Query } from './query.js'
import type { Page, QuotaRow } from './types.js'

/** A page of the limits whose user or topic matches the search. Those that slow or refuse somebody come first. */
export async function listQuotas(admin: Admin, query: Query, options: AdminCallOptions): Promise<Page<QuotaRow>> {
  const search = query.optional('search')?.toLowerCase() ?? ''
  const rows = (await admin.quotas.usage(options))
    .map(each => ({ ...each, subject: quotaSubject(each.subject), state: quotaState(each) }))
    .filter(({ subject }) => subject.toLowerCase().includes(search))
  rows.sort((a, b) => Number(a.state === 'ok') - Number(b.state === 'ok'))
  return pageOf(rows, query, row => row)
}
