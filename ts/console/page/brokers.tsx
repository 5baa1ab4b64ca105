import type { JSX } from 'preact'
import type { BrokerRow, BrokerRuntime } from '../types.js'
import { span } from '../../format.js'
import { ago, count, percent, rate } from './format.js'
import type { Column } from './parts.js'
import { Failure, Table } from './parts.js'
import { useAnswer } from './use-answer.js'

/** Brokers delete old messages from here on (`diskMaxUsedSpaceRatio`). */
const FULL = 0.75

/** What a broker tells, or nothing where it did not answer. */
function told(cell: (runtime: BrokerRuntime) => JSX.Element | string): (row: BrokerRow) => JSX.Element | string {
  return ({ runtime }) => ('error' in runtime ? '–' : cell(runtime))
}

const COLUMNS: readonly Column<BrokerRow>[] = [
  {
    title: 'Broker',
    cell: ({ brokerName, brokerId, address, runtime, lagBytes }) => (
      <>
        <strong>{brokerName}</strong> {brokerId > 0 && `slave ${brokerId}`}
        <div class="quiet">{address}</div>
        {lagBytes !== undefined && (
          <div class="quiet">{lagBytes === 0 ? 'up to date' : `${count(lagBytes)} bytes behind`}</div>
        )}
        {('error' in runtime ? [runtime.error] : runtime.problems).map(text => (
          <div key={text} class="failure">
            {text}
          </div>
        ))}
      </>
    )
  },
  { title: 'Cluster', cell: ({ cluster }) => cluster, isMinor: true },
  { title: 'In/s', kind: 'number', cell: told(({ putTps }) => rate(putTps)) },
  { title: 'Out/s', kind: 'number', cell: told(({ getTps }) => rate(getTps)) },
  { title: 'Today', kind: 'number', isMinor: true, cell: told(({ putToday }) => count(putToday)) },
  { title: 'Disk', cell: told(runtime => <Disk runtime={runtime} />) },
  { title: 'Oldest message', isMinor: true, cell: told(({ earliestTimestamp }) => ago(earliestTimestamp)) },
  { title: 'Up', isMinor: true, cell: told(({ bootTimestamp }) => span(Date.now() - bootTimestamp)) },
  { title: 'Version', isMinor: true, cell: told(({ version }) => version) }
]

/** All brokers. */
export function Brokers(): JSX.Element {
  const { answer, error } = useAnswer<readonly BrokerRow[]>('/api/brokers', 5_000)
  return (
    <>
      <h1>Brokers</h1>
      <Failure error={error} />
      <Table columns={COLUMNS} rows={answer} keyOf={({ address }) => address} empty="No broker is registered." />
    </>
  )
}

function Disk({ runtime: { diskRatio, diskCapacity } }: { readonly runtime: BrokerRuntime }): JSX.Element {
  if (diskRatio === null) return <>unknown</>
  return (
    <span title={diskCapacity}>
      <meter value={diskRatio} high={FULL} optimum={0} /> {percent(diskRatio)}
    </span>
  )
}
