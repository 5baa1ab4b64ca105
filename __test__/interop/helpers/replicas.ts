/** Replicas of one broker, ours and Apache's mixed, driven by raw requests. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { rawCommand, storedRecord } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { NativeNameServer, NativeServer } from '../../support/servers/native-server.js'
import type { BrokerProperties } from '../../support/servers/server-process.js'
import { until } from '../../support/until.js'
import { ApacheBroker, ApacheNameServer, SMALL_HEAP } from './apache-server.js'

export type Kind = 'ours' | 'apache'
export type Replica = ApacheBroker | NativeServer

const [GET_RUNTIME_INFO, GET_MAX_OFFSET, SEND_MESSAGE_V2, GET_HA_STATUS, ELECT_MASTER, GET_REPLICA_INFO] = [
  28, 30, 310, 907, 1002, 1004
]
const NAMES = { clusterName: 'DefaultCluster', brokerName: 'replicated' }
export const TOPIC = 'Replicated'
const SETTINGS = {
  brokerName: NAMES.brokerName,
  mappedFileSizeCommitLog: 256 * 1024,
  maxHashSlotNum: 1000,
  maxIndexNum: 4000,
  slaveReadEnable: true,
  slaveTimeout: 20_000,
  haSendHeartbeatInterval: 300,
  syncBrokerMetadataPeriod: 500,
  checkSyncStateSetPeriod: 500
}

/** A name server, perhaps with Apache's controller, and the replicas that were started at it. */
export class ReplicaGroup {
  readonly #home = new TemporaryDirectory()
  readonly #replicas: Replica[] = []

  private constructor(
    readonly nameServer: ApacheNameServer | NativeNameServer,
    readonly controllerPort = 0
  ) {}

  static async withFixedRoles(): Promise<ReplicaGroup> {
    return new ReplicaGroup(await NativeNameServer.start())
  }

  static async underApachesController(): Promise<ReplicaGroup> {
    const port = await freePort()
    const controller = {
      enableControllerInNamesrv: true,
      controllerDLegerGroup: 'controllers',
      controllerDLegerPeers: `n0-127.0.0.1:${port}`,
      controllerDLegerSelfId: 'n0',
      mappedFileSize: 1024 * 1024,
      scanNotActiveBrokerInterval: 500
    }
    return new ReplicaGroup(await ApacheNameServer.start(SMALL_HEAP, undefined, controller), port)
  }

  /** Starts a replica on the directory of this name, and waits until it responds. */
  async start(kind: Kind, directory: string, settings: BrokerProperties = {}, heap = SMALL_HEAP): Promise<Replica> {
    const controlled: BrokerProperties =
      this.controllerPort === 0
        ? {}
        : {
            enableControllerMode: true,
            controllerAddr: `127.0.0.1:${this.controllerPort}`,
            allAckInSyncStateSet: true,
            brokerRole: 'SLAVE',
            brokerId: -1
          }
    const options = {
      heap,
      nameServerPort: this.nameServer.port,
      storeDirectory: join(this.#home.path, directory),
      properties: { ...SETTINGS, ...controlled, ...settings }
    }
    const replica = await (kind === 'ours' ? NativeServer : ApacheBroker).launch(options)
    this.#replicas.push(replica)
    await this.until(`${directory} responds`, async () => (await logEnd(replica)) >= 0)
    return replica
  }

  /** As `until`, with the output of the replicas in its error. */
  async until(what: string, condition: () => Promise<unknown>): Promise<void> {
    await until(what, condition, { everyMs: 200, timeoutMs: 90_000 }).catch((cause: unknown) => {
      throw new Error([what, ...this.#replicas.map(replica => replica.process.output)].join('\n---\n'), { cause })
    })
  }

  /** Waits until `master` has that role, and so many slaves in sync. */
  async untilLeads(master: Replica, slaves: number): Promise<void> {
    await this.until(`${master.address} leads ${slaves} slaves`, async () => {
      const status = JSON.parse(String((await rawCommand(master.port, GET_HA_STATUS)).body))
      if (!status.master || status.inSyncSlaveNums !== slaves) return false
      if (this.controllerPort === 0) return true
      const { extFields, body } = await rawCommand(this.controllerPort, GET_REPLICA_INFO, NAMES)
      return (
        extFields?.['masterAddress'] === master.address && JSON.parse(String(body)).syncStateSet.length === slaves + 1
      )
    })
  }

  /** As `mqadmin electMaster`. Replicas have their ids in the order of their first registration, from 1. */
  async elect(id: number): Promise<void> {
    const response = await rawCommand(this.controllerPort, ELECT_MASTER, {
      ...NAMES,
      brokerId: String(id),
      designateElect: 'true'
    })
    assert.equal(response.code, 0, response.remark)
  }

  /** Waits until both have logs of one length with `count` messages in the queue, and compares those byte for byte. */
  async untilEqual(one: Replica, other: Replica, count: number): Promise<void> {
    await this.until(`both have ${count} messages`, async () => {
      assert.deepEqual(
        [await queueEnd(one), await queueEnd(other), await logEnd(one)],
        [count, count, await logEnd(other)]
      )
      return Promise.all([one, other].map(({ port }) => storedRecord(port, TOPIC, 0, count - 1)))
    })
    for (let offset = 0; offset < count; offset++) {
      assert.deepEqual(await storedRecord(one.port, TOPIC, 0, offset), await storedRecord(other.port, TOPIC, 0, offset))
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of [...this.#replicas, this.nameServer]) await server[Symbol.asyncDispose]()
    this.#home[Symbol.dispose]()
  }
}

/** Sends one message, so large that six fill a file, and returns the response code. */
export async function send(replica: Replica, properties = ''): Promise<number> {
  const id = crypto.randomUUID()
  const fields = {
    a: 'producers',
    b: TOPIC,
    c: 'TBW102',
    d: '1',
    e: '0',
    f: '0',
    g: String(Date.now()),
    h: '0',
    i: `UNIQ_KEY\u0001${id}\u0002${properties}`
  }
  return (await rawCommand(replica.port, SEND_MESSAGE_V2, fields, Buffer.alloc(40_000, id))).code
}

export async function sendAcknowledged(master: Replica, count: number, properties = ''): Promise<void> {
  for (let sent = 0; sent < count; sent++) assert.equal(await send(master, properties), 0)
}

export async function logEnd(replica: Replica): Promise<number> {
  return Number(JSON.parse(String((await rawCommand(replica.port, GET_RUNTIME_INFO)).body)).table.commitLogMaxOffset)
}

export async function queueEnd(replica: Replica): Promise<number> {
  return Number((await rawCommand(replica.port, GET_MAX_OFFSET, { topic: TOPIC, queueId: '0' })).extFields?.['offset'])
}
