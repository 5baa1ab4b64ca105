import type { JSX } from 'preact'
import { quotaAmount } from '../../format.js'
import type { Page, QuotaRow } from '../types.js'
import { count } from './format.js'
import { List, Search, useList } from './list.js'
import type { Column } from './parts.js'

const COLUMNS: readonly Column<QuotaRow>[] = [
  {
    title: 'Quota',
    kind: 'name',
    cell: ({ subject, quota, state }) => (
      <>
        {subject}
        <div class="quiet">{quota.replaceAll(/[A-Z]/g, '\u200b$&')}</div>
        {state !== 'ok' && <div class="problem">{state}</div>}
      </>
    )
  },
  { title: 'Used', kind: 'number', cell: ({ quota, used }) => quotaAmount(quota, used) },
  { title: 'Limit', kind: 'number', cell: ({ quota, limit }) => quotaAmount(quota, limit) },
  { title: 'Slowed', kind: 'number', isMinor: true, cell: ({ slowed }) => count(slowed) },
  { title: 'Refused', kind: 'number', isMinor: true, cell: ({ refused }) => count(refused) },
  { title: 'Dropped', kind: 'number', isMinor: true, cell: ({ dropped }) => count(dropped) },
  { title: 'Broker', isMinor: true, cell: ({ brokerName }) => brokerName }
]

/** The use of each limit. */
export function Quotas({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const { data } = useList<Page<QuotaRow>>('/api/quotas', { search: query.get('search') ?? '' }, 2_000)
  return (
    <>
      <h1>Quotas</h1>
      <div class="tools">
        <Search label="Search users and topics" />
      </div>
      <List
        columns={COLUMNS}
        page={data}
        noun="limit"
        keyOf={({ subject, quota, brokerName }) => `${subject} ${quota} ${brokerName}`}
        empty="No quota is in use."
      />
      <p class="quiet">
        Quotas are set with <code>rocketmq-native quotas set</code>.
      </p>
    </>
  )
}
