import type { JSX } from 'preact'
import type { ControllerStatus, Replica, ReplicaGroup } from '../../admin/failover/failover-state.js'
import type { Failover } from '../types.js'
import type { Column } from './parts.js'
import { Alert, Table } from './parts.js'
import { useApi } from './use-api.js'

const CONTROLLER_COLUMNS: readonly Column<ControllerStatus>[] = [
  {
    title: 'Controller',
    cell: ({ address, problem }) => (
      <>
        <strong>{address}</strong>
        {problem !== undefined && <div class="failure">{problem}</div>}
      </>
    )
  },
  { title: 'State', cell: controller => <ControllerBadge {...controller} /> }
]

/** The controllers and their replica groups; nothing if there is no controller. */
export function FailoverTables(): JSX.Element | null {
  const { data } = useApi<Failover>('/api/failover', 5_000)
  if (data === undefined || data.controllers.length === 0) return null
  const { controllers, groups } = data
  return (
    <>
      <h2>Controllers</h2>
      <Table columns={CONTROLLER_COLUMNS} rows={controllers} keyOf={({ address }) => address} empty="" />
      {'error' in groups ? (
        <Alert error={groups.error} />
      ) : (
        groups.map(group => <Replicas key={group.brokerName} {...group} />)
      )}
    </>
  )
}

function ControllerBadge({ state, hasQuorum }: ControllerStatus): JSX.Element {
  if (state === 'leader' || state === 'follower') {
    return hasQuorum ? <span class="badge ok">{state}</span> : <span class="badge fault">no majority</span>
  }
  return <span class={`badge ${state === 'learner' || state === 'waiting' ? 'warning' : 'fault'}`}>{state}</span>
}

function Replicas({ brokerName, master, masterEpoch, replicas, noMasterCause }: ReplicaGroup): JSX.Element {
  const columns: readonly Column<Replica>[] = [
    {
      title: 'Replica',
      cell: ({ id, address }) => (
        <>
          <strong>{id}</strong> <span class="quiet">{address}</span>
        </>
      )
    },
    { title: 'Role', cell: ({ id, alive }) => (alive ? (id === master?.id ? 'master' : 'slave') : '–') },
    { title: 'Eligible', isMinor: true, cell: ({ eligible }) => (eligible ? 'yes' : 'no') },
    { title: 'State', cell: replica => <ReplicaBadge {...replica} /> }
  ]
  return (
    <>
      <h2>
        Replicas of {brokerName} <small>epoch {masterEpoch}</small>
      </h2>
      {master?.alive !== true && <Alert error={`No master: ${noMasterCause ?? 'start an eligible replica'}`} />}
      <Table columns={columns} rows={replicas} keyOf={({ id }) => String(id)} empty="No replica is registered." />
    </>
  )
}

function ReplicaBadge({ alive, inSync }: Replica): JSX.Element {
  if (!alive) return <span class="badge fault">down</span>
  return inSync ? <span class="badge ok">in sync</span> : <span class="badge warning">not in sync</span>
}
