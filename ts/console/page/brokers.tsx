import type { JSX } from 'preact'
import type { BrokerRow, BrokerRuntime } from '../types.js'
import { span } from '../../format.js'
import { FailoverTables } from './failover.js'
import { ago, count, percent, rate } from './format.js'
import type { Column } from './parts.js'
import { Table } from './parts.js'
import { useApi } from './use-api.js'

/** Brokers delete old messages from here on (`diskMaxUsedSpaceRatio`). */
const FULL = 0.75

/** Renders a cell from a broker's runtime data, or `–` if it could not be read. */
function ifReported(cell: (runtime: BrokerRuntime) => JSX.Element | string): (row: BrokerRow) => JSX.Element | string {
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
        {!('error' in runtime) && runtime.acceptsSends && <div class="quiet">accepts sends</div>}
        {('error' in runtime ? [runtime.error] : runtime.problems).map(text => (
          <div key={text} class="failure">
            {text}
          </div>
        ))}
      </>
    )
  },
  { title: 'Cluster', cell: ({ cluster }) => cluster, isMinor: true },
  { title: 'In/s', kind: 'number', cell: ifReported(({ putTps }) => rate(putTps)) },
  { title: 'Out/s', kind: 'number', cell: ifReported(({ getTps }) => rate(getTps)) },
  {
    title: 'Stored since start',
    kind: 'number',
    isMinor: true,
    cell: ifReported(({ putSinceStart }) => count(putSinceStart))
  },
  { title: 'Disk', cell: ifReported(runtime => <Disk runtime={runtime} />) },
  { title: 'Oldest message', isMinor: true, cell: ifReported(({ earliestTimestamp }) => ago(earliestTimestamp)) },
  {
    title: 'Last backup',
    isMinor: true,
    cell: ifReported(({ backupTimestamp: at }) => (at === 0 ? 'none' : ago(at ?? 0)))
  },
  { title: 'Uptime', isMinor: true, cell: ifReported(({ bootTimestamp }) => span(Date.now() - bootTimestamp)) },
  { title: 'Version', isMinor: true, cell: ifReported(({ version }) => version) }
]

/** All brokers. */
export function Brokers(): JSX.Element {
  const { data } = useApi<readonly BrokerRow[]>('/api/brokers', 5_000)
  return (
    <>
      <h1>Brokers</h1>
      <Table
        columns={COLUMNS}
        rows={data}
        keyOf={({ brokerName, address }) => `${brokerName} ${address}`}
        empty="No broker is registered."
      />
      <FailoverTables />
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
