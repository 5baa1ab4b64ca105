import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ControllerStatus, ReplicaGroup } from '../../../ts/admin/failover/failover-state.js'
import { progressOf } from '../../../ts/admin/failover/peer-progress.js'
import type { AdminRequests } from '../../../ts/admin/requests/requests.js'
import { judgeControllers, judgeLayout } from '../../../ts/doctor/controllers.js'

interface Cluster {
  readonly nodes: ControllerStatus[]
  readonly groups: ReplicaGroup[]
}

/** The groups of each node, all in sync. The first node leads, and the masters are spread unless `masterAt` says otherwise. */
function cluster(layout: Record<string, string[]>, masterAt = (group: number): number => group): Cluster {
  const nodes = Object.entries(layout).map(([address, names], at): ControllerStatus => ({
    address,
    state: at === 0 ? 'leader' : 'follower',
    hasQuorum: true,
    clusterId: 'c',
    problem: undefined,
    brokers: names.map(name => `${address}/${name}`)
  }))
  const groups = [...new Set(Object.values(layout).flat())].map((brokerName, at) => {
    const replicas = Object.keys(layout)
      .filter(node => layout[node]!.includes(brokerName))
      .map((node, id) => ({ id, address: `${node}/${brokerName}`, alive: true, inSync: true, eligible: true }))
    const master = replicas[masterAt(at) % replicas.length]
    return { brokerName, master, masterEpoch: 1, replicas, noMasterCause: undefined }
  })
  return { nodes, groups }
}

/** None of these cases gets as far as a request. */
async function awaited({ nodes, groups }: Cluster, address: string): Promise<string> {
  const view = { leader: nodes[0]!, peers: new Map(nodes.map(node => [node.address, node])), groups }
  return (await progressOf({} as AdminRequests, view, [address], {}))?.waitingFor ?? 'nothing'
}

function findings({ nodes, groups }: Cluster): string {
  return judgeLayout(nodes, groups)
    .map(({ level, what, advice }) => `${level}: ${what}; ${advice}`)
    .join('\n')
}

test('a node with fewer replica groups is waited for, and is a warning', async () => {
  const given = cluster({ n1: ['a', 'b', 'c'], n2: ['a', 'b', 'c'], n3: ['a'] })
  assert.match(await awaited(given, 'n3'), /n3 to run b, c .*--replica-groups/)
  assert.match(findings(given), /^warning: node n3 has no replica of b, c.*--replica-groups.*$/)
})

test('a node with another broker name is waited for, and is a warning', async () => {
  const given = cluster({ n1: ['orders'], n2: ['a'], n3: ['a'] })
  assert.match(await awaited(given, 'n2'), /n2 to run orders .*brokerName/)
  assert.match(findings(given), /warning: node n3 has no replica of orders.*brokerName/)
})

test('a standalone controller lacks no group, nor does a node whose broker has yet to register', async () => {
  const given = cluster({ n1: ['a', 'b'], n2: ['a', 'b'], n3: [], n4: ['a'] })
  given.nodes[3] = { ...given.nodes[3]!, brokers: ['n4/a', 'n4/b'] }
  assert.equal(await awaited(given, 'n3'), 'nothing')
  assert.match(await awaited(given, 'n4'), /n4\/b to register/)
  assert.equal(findings(given), '')
})

test('all masters on one node are a warning only with several groups', () => {
  assert.match(findings(cluster({ n1: ['a', 'b'], n2: ['a', 'b'] }, () => 0)), /^warning: .* are on n1.*--peers/)
  assert.equal(findings(cluster({ n1: ['a'], n2: ['a'] })), '')
})

test('a recovery is advised only while the cluster has no leader', async () => {
  const problem = 'the controller reaches no majority of its peers. If the data is lost for good, run `peers recover`'
  const { nodes, groups } = cluster({ n1: ['a'], n2: ['a'] })
  const lost = { ...nodes[1]!, hasQuorum: false, problem }
  for (const state of ['waiting', 'learner', 'follower'] as const) {
    const joining = [
      { ...nodes[0]!, joining: ['n2'] },
      { ...lost, state, clusterId: undefined }
    ]
    assert.match(await awaited({ nodes: joining, groups }, 'n2'), /to vote \(it is (joining|catching up)/)
    assert.doesNotMatch(JSON.stringify(judgeControllers(joining)), /peers recover/)
  }
  assert.match(await awaited({ nodes: [nodes[0]!, lost], groups }, 'n2'), /no majority of its peers\)$/)
  assert.match(JSON.stringify(judgeControllers([lost])), /peers recover/)
})
