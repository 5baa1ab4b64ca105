/** Nodes are added, moved and removed while a producer sends. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { describe, test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type Server, type ServerOptions } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { type Cli, cli, spawnCli } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const SMALL_FILES = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }
const WAIT = { timeoutMs: 60_000 }

const addresses = (all: readonly { address: string }[]): string[] => all.map(each => each.address).toSorted()

/** Machines, by number, that reach each other directly. */
class Machines {
  readonly #running = new Map<number, Server>()
  readonly #acknowledged: string[] = []

  private constructor(
    private readonly network: Network,
    private readonly directory: string,
    private readonly replicaGroups: number
  ) {}

  static async open(count: number, replicaGroups = 1): Promise<Machines> {
    const directory = mkdtempSync(join(tmpdir(), 'rocketmq-peers-'))
    return new Machines(await Network.open(count, directory, replicaGroups), directory, replicaGroups)
  }

  address = (machine: number): string => `127.0.0.1:${this.network.nodes[machine]!.nameServerPort}`
  broker = (machine: number): string => `127.0.0.1:${this.network.nodes[machine]!.port}`
  data = (machine: number): string => this.network.nodes[machine]!.dataDir

  /** Without `peers`, as single brokers. */
  async start(machines: number[], peers = machines, config: ServerOptions['config'] = {}): Promise<void> {
    const start = async (machine: number): Promise<void> => {
      const { dataDir, nameServerPort, port } = this.network.nodes[machine]!
      const options = { dataDir, nameServerPort, port, config: { ...SMALL_FILES, brokerName: 'broker-a', ...config } }
      this.#running.set(
        machine,
        await this.network.startNode({ ...options, peers: peers.map(this.address), replicaGroups: this.replicaGroups })
      )
    }
    await Promise.all(machines.map(start))
  }

  async stop(...machines: number[]): Promise<void> {
    await Promise.all(machines.map(machine => this.#running.get(machine)?.shutdown()))
  }

  async admin(...machines: number[]): Promise<Admin> {
    const admin = new Admin({ namesrvAddr: machines.map(this.address).join(';') })
    await admin.start()
    return admin
  }

  /** A process, because these commands wait for nodes, and a test may kill them meanwhile. */
  command(...words: string[]): Cli {
    return spawnCli([...words, '-n', this.network.nameServerAddress])
  }

  /** Sends until it is disposed of. No send may fail. */
  async send(...machines: number[]): Promise<AsyncDisposable> {
    const nameServerAddress = machines.map(this.address).join(';')
    const producer = await startProducer({ nameServerAddress }, { sendMsgTimeout: 30_000 })
    const sendOne = async (): Promise<void> => {
      const body = String(this.#acknowledged.length)
      assert.equal((await producer.send({ topic, body })).sendStatus, 'SEND_OK')
      this.#acknowledged.push(body)
    }
    await until('the first send is acknowledged', () => sendOne().then(() => true), WAIT)
    const end = new AbortController()
    const sending = (async () => {
      while (!end.signal.aborted) await Promise.all([sendOne(), pause(20)])
      await sendOne()
    })().finally(() => producer.shutdown())
    sending.catch(() => undefined)
    return { [Symbol.asyncDispose]: () => (end.abort(), sending) }
  }

  /** These are the peers, their brokers are the replicas, and the name server of the first leads to every acknowledged message. */
  async assertCluster(...machines: number[]): Promise<void> {
    await using admin = await this.admin(machines[0]!)
    await admin.peers.wait({ signal: AbortSignal.timeout(WAIT.timeoutMs) })
    assert.deepEqual(addresses(await admin.peers.list()), machines.map(this.address).toSorted())
    assert.deepEqual(addresses((await admin.replicas.get('broker-a')).replicas), machines.map(this.broker).toSorted())
    const sizes = (await admin.replicas.list()).map(({ replicas }) => replicas.length)
    assert.deepEqual(sizes, Array(this.replicaGroups).fill(machines.length))
    // A producer may still be sending.
    const acknowledged = [...this.#acknowledged]
    const hasAll = async (): Promise<boolean> => {
      const bodies = new Set<string>()
      for await (const { body } of admin.messages.read(topic)) bodies.add(body.toString())
      return acknowledged.every(body => bodies.has(body))
    }
    await until('every acknowledged message is stored', hasAll, WAIT)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(...this.#running.keys())
    this.network.close()
    rmSync(this.directory, { recursive: true, force: true })
  }
}

async function untilPrinted(command: Cli, text: string): Promise<void> {
  await until(`"${text}" is printed`, () => (assert.ok(command.stderr.includes(text), command.stderr), true), WAIT)
}

async function succeeds(command: Cli): Promise<string> {
  assert.equal(await command.exited(), 0, command.stdout + command.stderr)
  return command.stdout
}

describe('changing the peers', { concurrency: 2 }, () => {
  test('three nodes become five, which survive the loss of two and a restart with outdated peers', async () => {
    await using machines = await Machines.open(5)
    await machines.start([0, 1, 2])
    {
      await using _ = await machines.send(0, 1, 2)
      await using add = machines.command('peers', 'add', machines.address(3), machines.address(4))
      await untilPrinted(add, `waiting for the node at ${machines.address(3)} to be started`)
      await machines.start([3, 4], [0, 1, 2, 3, 4])
      await succeeds(add)
      assert.match(add.stderr, /give that list to the clients/)
      assert.doesNotMatch(add.stderr, /peers recover/)
      await machines.stop(0, 1)
    }
    await machines.stop(2)
    await machines.start([2], [0, 1, 2])
    await using _ = await machines.send(2)
    await machines.start([0, 1], [0, 1, 2])
    await machines.assertCluster(4, 0, 1, 2, 3)
    await using doctor = machines.command('doctor')
    await doctor.exited()
    assert.match(doctor.stdout, /the cluster's peers differ from the --peers of/)
  })

  test('five nodes become three, also without the master and the leader and after an interruption, but not two', async () => {
    await using machines = await Machines.open(5)
    await machines.start([0, 1, 2, 3, 4])
    await using admin = await machines.admin(0, 1, 2, 3, 4)
    await admin.peers.wait()
    await admin.replicas.handOver('broker-a', { to: machines.broker(1) })
    {
      await using _ = await machines.send(2, 3, 4)
      const words = ['peers', 'remove', '--yes', machines.address(1), machines.address(0)]
      {
        await using interrupted = machines.command(...words)
        await untilPrinted(interrupted, `waiting for the node at ${machines.address(1)} to be stopped`)
        assert.notEqual((await admin.replicas.get('broker-a')).master?.address, machines.broker(1))
        await machines.stop(1)
        await untilPrinted(interrupted, `removed ${machines.address(1)}`)
      }
      await using remove = machines.command(...words)
      await untilPrinted(remove, `waiting for the node at ${machines.address(0)} to be stopped`)
      assert.notEqual((await admin.replicas.get('broker-a')).master?.address, machines.broker(0))
      await machines.stop(0)
      await succeeds(remove)
      assert.ok(remove.stderr.includes(`skipped ${machines.address(1)}`), remove.stderr)
      await using again = machines.command(...words)
      assert.equal(await again.exited(), 1)
      await assert.rejects(admin.peers.remove(machines.address(2)), /needs 3 nodes/)
      await assert.rejects(admin.peers.remove(machines.address(0)), /is not a peer/)
      await machines.stop(2)
    }
    await machines.start([2], [2, 3, 4])
    await machines.assertCluster(2, 3, 4)
    await machines.start([0], [0, 2, 3, 4])
    await assert.rejects(admin.peers.add([machines.address(0)]), /has the directory of a former peer/)
  })

  test('a node moves with a copy of its directory, and another moves empty', async () => {
    await using machines = await Machines.open(5)
    await machines.start([0, 1, 2])
    await using admin = await machines.admin(0, 1, 2)
    await admin.peers.wait()
    {
      await using _ = await machines.send(2, 3, 4)
      await machines.stop(0)
      cpSync(machines.data(0), machines.data(3), { recursive: true })
      await Promise.all([admin.peers.move(machines.address(0), machines.address(3)), machines.start([3], [3, 1, 2])])

      await machines.start([4], [3, 4, 2])
      await using move = machines.command('peers', 'move', machines.address(1), machines.address(4))
      await untilPrinted(move, `waiting for the node at ${machines.address(1)} to be stopped`)
      await machines.stop(1)
      await succeeds(move)
      await machines.stop(2)
    }
    await machines.start([2], [0, 1, 2])
    await machines.assertCluster(4, 3, 2)
  })

  test('all nodes of a cluster that has been changed can restart at new addresses', async () => {
    await using machines = await Machines.open(8)
    await machines.start([0, 1, 2])
    await using admin = await machines.admin(0, 1, 2)
    {
      await using _ = await machines.send(0)
      await Promise.all([admin.peers.add([machines.address(3)]), machines.start([3], [0, 1, 2, 3])])
    }
    await machines.stop(0, 1, 2, 3)
    for (const machine of [0, 1]) renameSync(machines.data(machine), machines.data(machine + 4))
    for (const machine of [2, 3]) cpSync(machines.data(machine), machines.data(machine + 4), { recursive: true })
    await machines.start([4, 5, 6, 7])
    await machines.assertCluster(4, 5, 6, 7)
  })

  test('a node of another cluster, a second name of a peer and a broker port are refused, and a needless move says so', async () => {
    await using machines = await Machines.open(6)
    await Promise.all([machines.start([0, 1, 2]), machines.start([3, 4, 5])])
    await using admin = await machines.admin(0)
    await using other = await machines.admin(3)
    await Promise.all([admin.peers.wait(), other.peers.wait()])
    await assert.rejects(admin.peers.add([machines.address(3)]), /has the data of another cluster/)
    const alias = machines.address(1).replace('127.0.0.1', 'localhost')
    await assert.rejects(admin.peers.add([alias]), /has the directory of the peer/)
    await assert.rejects(admin.peers.move('127.0.0.1:1', machines.address(3)), /is not a peer/)
    await assert.rejects(admin.peers.previewRecovery(machines.address(0)), /nothing to recover/)
    await assert.rejects(admin.peers.add([machines.broker(3)]), /is a broker's port, not a name server's/)
    await using move = cli('peers', 'move', machines.broker(0), machines.address(1), '-n', machines.address(0))
    await succeeds(move)
    assert.match(move.stderr, /nothing had to be moved/)
    assert.equal((await admin.peers.list()).length, 3)
  })

  test('a single broker that gets peers acknowledges alone until a slave has its log, and never again', async () => {
    await using machines = await Machines.open(3)
    const all = [0, 1, 2]
    await machines.start([0], [])
    await (await machines.send(0))[Symbol.asyncDispose]()
    // They copy the log, but never join the in-sync set.
    await machines.start([1, 2], all, { asyncLearner: true })
    await machines.stop(0)
    await machines.start([0], all, { ackAloneUntilFirstCopy: false })
    await using admin = await machines.admin(0)
    const untilRefused = async (): Promise<void> => {
      await using producer = await startProducer({ nameServerAddress: machines.address(0) })
      const send = (): Promise<unknown> => producer.send({ topic, body: 'alone' }, { timeoutMs: 500 })
      await until('a send is refused', () => assert.rejects(send, /minInSyncReplicas=2/).then(() => true), WAIT)
    }
    await untilRefused()
    await machines.stop(0)
    await machines.start([0], all)
    {
      await using _ = await machines.send(0)
      await using wait = machines.command('peers', 'wait', '--timeout', '3s')
      assert.equal(await wait.exited(), 1)
      assert.match(wait.stderr, /broker-a at \S+: .* copied, .* left.*timed out while waiting for the replicas/s)
      await using doctor = machines.command('doctor')
      await doctor.exited()
      assert.match(doctor.stdout, /only the master of broker broker-a has its messages/)
      for (const machine of [1, 2]) {
        await machines.stop(machine)
        await machines.start([machine], all)
      }
      await machines.assertCluster(...all)
    }
    for (const machine of [1, 2]) {
      await machines.stop(machine)
      await machines.start([machine], all, { asyncLearner: true })
    }
    await untilRefused()
    assert.equal((await admin.replicas.get('broker-a')).awaitsFirstCopy, undefined)
  })

  test('a recovery says first that the survivor was not complete, and continues without a restart', async () => {
    await using machines = await Machines.open(3)
    await machines.start([0, 1, 2])
    await using admin = await machines.admin(0, 1, 2)
    await (await machines.send(0, 1, 2))[Symbol.asyncDispose]()
    await admin.peers.wait()
    await machines.stop(2)
    await machines.start([2], [0, 1, 2], { asyncLearner: true })
    const isIncomplete = async (): Promise<boolean> =>
      (await admin.replicas.get('broker-a')).replicas.some(each => each.alive && !each.eligible)
    await until('the survivor is not complete', isIncomplete, WAIT)
    // The survivor reports what its own controller has stored, and the other two can decide without it.
    await machines.stop(0, 1)
    await machines.start([1], [0, 1, 2])
    await until('a majority with the survivor says so too', isIncomplete, WAIT)
    await machines.stop(1)
    for (const machine of [0, 1]) rmSync(machines.data(machine), { recursive: true })
    await until('it has no quorum', () => admin.peers.previewRecovery(machines.address(2)), WAIT)

    assert.deepEqual(addresses(await admin.peers.list()), [0, 1, 2].map(machines.address).toSorted())

    await using refused = cli('peers', 'recover', machines.address(2))
    assert.equal(await refused.exited(), 1)
    assert.match(
      refused.stdout,
      /complete +NO.*ends at byte [1-9].*in epoch [1-9].*last message +2.*given up +replica/s
    )
    assert.match(refused.stderr, /confirm with --yes/)

    await using early = cli('peers', 'recover', '--yes', '--timeout', '1s', machines.address(2))
    assert.equal(await early.exited(), 1)
    assert.match(early.stderr, /timed out .*\); run it again to continue/)

    await using recover = spawnCli(['peers', 'recover', '--yes', machines.address(2)])
    await untilPrinted(recover, 'to run with an empty directory')
    await machines.start([0, 1], [0, 1, 2])
    await succeeds(recover)
    await using _ = await machines.send(0)
    await machines.assertCluster(0, 1, 2)
  })

  test('every replica group is covered by an addition, a removal and a recovery', async () => {
    await using machines = await Machines.open(4, 2)
    await machines.start([0, 1, 2])
    await using admin = await machines.admin(0, 2)
    await admin.peers.wait()
    {
      await using _ = await machines.send(0, 2)
      await Promise.all([admin.peers.add([machines.address(3)]), machines.start([3], [0, 1, 2, 3])])
      await using remove = machines.command('peers', 'remove', '--yes', machines.address(1))
      await untilPrinted(remove, 'to be stopped')
      await machines.stop(1)
      await succeeds(remove)
    }
    await machines.assertCluster(0, 2, 3)
    await machines.stop(0, 2, 3)
    for (const machine of [0, 2]) rmSync(machines.data(machine), { recursive: true })
    await machines.start([0, 2, 3])
    const plan = await admin.peers.previewRecovery(machines.address(3))
    assert.deepEqual(
      plan.replicas.map(each => [each.brokerName, each.lostReplicas.length]),
      [
        ['broker-a', 2],
        ['broker-b', 2]
      ]
    )
    await admin.peers.recover(plan)
    await machines.assertCluster(3, 2, 0)
  })

  test('a cluster that has been changed recovers onto new machines, but not with too few of them', async () => {
    await using machines = await Machines.open(7)
    await machines.start([0, 1, 2])
    await using admin = await machines.admin(0)
    {
      await using _ = await machines.send(0)
      await Promise.all([admin.peers.add([machines.address(3)]), machines.start([3], [0, 1, 2, 3])])
    }
    await machines.stop(0, 1, 2, 3)
    await machines.start([0, 4, 5])
    assert.match(
      (await admin.peers.previewRecovery(machines.address(0))).waitingFor!,
      /--peers that include the member/
    )
    await machines.stop(0, 4, 5)
    await machines.start([0, 4, 5, 6])
    await admin.peers.recover(await admin.peers.previewRecovery(machines.address(0)))
    await machines.assertCluster(6, 5, 4, 0)

    // The lost nodes turn up, and elect a master of their own. Their peers include the survivor.
    await machines.start([1, 2, 3], [0, 1, 2, 3])
    await using lost = await startProducer({ nameServerAddress: machines.address(1) })
    await until('the lost nodes have a master', () => lost.send({ topic, body: 'astray' }), WAIT)
    const routed = (await admin.brokers.list()).flatMap(each => [...each.brokerAddrs.values()])
    assert.deepEqual(routed.toSorted(), [0, 4, 5, 6].map(machines.broker).toSorted())
  })
})
