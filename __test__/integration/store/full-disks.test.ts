/** Another program fills the disk of a broker, on real file systems. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, Producer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { LoopDisk } from '../../support/loop-disk.js'
import { NativeServer, type NativeServerOptions } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const TOPIC = 'Orders'
/** After 1 MiB of small messages, the broker prepares space and writes it through a mapping. */
const SENDS_BEFORE = 1_500
const REFUSALS = 20
/** The broker's words for a write that failed, and for a disk that it has measured. */
const DISK_FULL = /No space left on device|disk .*full/i

/** Sends numbered messages, and knows which were acknowledged. */
class Sender {
  readonly acknowledged: string[] = []
  readonly #producer: Producer
  #count = 0

  constructor(producer: Producer) {
    this.#producer = producer
  }

  async send(bytes = 1_000): Promise<true> {
    const body = `${this.#count++} `.padEnd(bytes, 'x')
    await this.#producer.send({ topic: TOPIC, body })
    this.acknowledged.push(body)
    return true
  }

  /** Messages of several pages can be written in part. Reserved space may take some of them. */
  async sendUntilRefused(): Promise<void> {
    let refusals = 0
    while (refusals < REFUSALS) {
      try {
        await this.send(10_000)
      } catch (error) {
        assert.match(String(error), DISK_FULL)
        refusals++
      }
    }
  }
}

const numberAndLength = (body: string): string => `${parseInt(body)}: ${body.length}`

async function assertHasExactly(server: NativeServer, bodies: readonly string[]): Promise<void> {
  await using admin = new Admin({ namesrvAddr: server.nameServer })
  await admin.start()
  assert.deepEqual((await bodiesIn(admin, TOPIC)).map(numberAndLength), bodies.toSorted().map(numberAndLength))
}

for (const fileSystem of ['btrfs', 'xfs', 'ext4'] as const) {
  describe(`a full disk with ${fileSystem}`, { skip: process.env.WITHOUT_LOOP_DISKS === '1' }, () => {
    for (const flushDiskType of ['ASYNC_FLUSH', 'SYNC_FLUSH']) {
      it(`refuses sends until there is space, and loses no acknowledged one, with ${flushDiskType}`, async () => {
        const mounted = await LoopDisk.mount(fileSystem)
        if (typeof mounted === 'string') assert.fail(`${mounted}; run it as root on Linux, or set WITHOUT_LOOP_DISKS=1`)
        await using disk = mounted
        const options: NativeServerOptions = {
          wrapper: disk.enter,
          storeDirectory: join(disk.path, 'store'),
          // The broker must meet the full disk in a write, as it does between two measurements.
          properties: { flushDiskType, diskFullRatio: 100 }
        }
        await using server = await NativeServer.start(options)
        await using producer = new Producer({
          namesrvAddr: server.nameServer,
          producerGroup: 'shop',
          sendMsgTimeout: 60_000,
          retryTimesWhenSendFailed: 0,
          compressMsgBodyOverHowmuch: 1_000_000
        })
        await producer.start()
        const sender = new Sender(producer)
        while (sender.acknowledged.length < SENDS_BEFORE) await sender.send()

        await disk.fill()
        await sender.sendUntilRefused()
        await assertHasExactly(server, sender.acknowledged)

        await disk.free()
        await until('sends resume', () => sender.send(), { retryOn: error => DISK_FULL.test(String(error)) })
        await server.process.kill()
        await using restarted = await NativeServer.start(options)
        await assertHasExactly(restarted, sender.acknowledged)
      })
    }
  })
}
