/** Each fault strikes a healthy cluster, waits until sends succeed in spite of it, and is then repaired. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import type { Network } from '../../../ts/cluster/network.js'
import type { Admin } from '../../../ts/index.js'
import type { NodeProcess } from '../../support/servers/node-process.js'
import type { Load } from './load.js'
import type { TearingProxy } from './tearing-proxy.js'

export interface Scene {
  readonly admin: Admin
  readonly load: Load
  readonly network: Network
  readonly nodes: readonly NodeProcess[]
  readonly master: NodeProcess
  readonly masterProxy: TearingProxy
  readonly slave: NodeProcess
  /** The node of the leading controller. */
  readonly leader: NodeProcess
  /** From 0 to 1, by the seed. */
  random(): number
  /** Waits until exactly the other nodes are in sync, and sends are acknowledged. */
  settle(without?: NodeProcess): Promise<unknown>
}

async function restart({ settle }: Scene, node: NodeProcess, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
  await node.stopRunning(signal)
  await settle(node)
  node.spawn()
}

async function freeze({ settle }: Scene, node: NodeProcess): Promise<void> {
  node.freeze()
  await settle(node)
  node.thaw()
}

async function cut(
  { network }: Scene,
  isCut: (from: number, to: number) => boolean,
  wait: () => Promise<unknown>
): Promise<void> {
  network.cut(isCut)
  await wait()
  network.cut(() => false)
}

async function withoutFailedSends({ load, settle }: Scene, change: () => Promise<unknown>): Promise<void> {
  const before = load.failures.length
  await change()
  await settle()
  assert.deepEqual(load.failures.slice(before), [])
}

export const FAULTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  'kill master': scene => restart(scene, scene.master),
  'kill leader': scene => restart(scene, scene.leader),
  'kill master that is leader': async scene => {
    await scene.admin.replicas.handOver('broker-a', { to: scene.leader.address })
    await scene.settle()
    scene.load.takeLongestGapMs()
    await restart(scene, scene.leader)
  },
  'kill all': async ({ nodes }) => {
    await Promise.all(nodes.map(node => node.stopRunning('SIGKILL')))
    for (const node of nodes) node.spawn()
  },
  'freeze master': scene => freeze(scene, scene.master),
  'freeze slave': scene => freeze(scene, scene.slave),
  'isolate master': scene =>
    cut(
      scene,
      (...ends) => ends.includes(scene.master.index),
      () => scene.settle(scene.master)
    ),
  'cut links from master': scene =>
    cut(
      scene,
      from => from === scene.master.index,
      () => scene.settle(scene.master)
    ),
  // Its heartbeats still arrive, and say that it gets no responses.
  'cut links to master': scene =>
    cut(
      scene,
      (_, to) => to === scene.master.index,
      () => scene.settle(scene.master)
    ),
  // Until it is replaced, it must not acknowledge alone.
  'cut links to master, then kill it': scene =>
    cut(
      scene,
      (_, to) => to === scene.master.index,
      async () => {
        await pause(scene.random() * 3_000)
        await restart(scene, scene.master)
      }
    ),
  'tear records': async ({ masterProxy, random }) => {
    masterProxy.tearAt = random()
    await pause(100 + random() * 200)
    masterProxy.tearAt = undefined
  },
  // The master may be the only one in sync by then, so it returns at once.
  'tear records, then kill master': async ({ master, masterProxy, random }) => {
    masterProxy.tearAt = random()
    await pause(random() * 40)
    await master.stopRunning('SIGKILL')
    masterProxy.tearAt = undefined
    master.spawn()
  },
  'hand over': scene =>
    withoutFailedSends(scene, () => scene.admin.replicas.handOver('broker-a', { to: scene.slave.address })),
  'rolling restart': async scene => {
    for (const node of scene.nodes) await withoutFailedSends(scene, () => restart(scene, node, 'SIGTERM'))
  }
}
