/** BullMQ on a local `redis-server`, with the append-only file that corresponds to a broker's asynchronous flush. */
import { createRequire } from 'node:module'
import { OwnedProcess, TemporaryDirectory } from '../../__test__/support/owned.js'
import { freePort } from '../../__test__/support/ports.js'
import { installPackages } from '../install-packages.js'
import type { Contender, Workload } from './contender.js'
import { stopwatch } from './contender.js'

const ADD_BATCH = 1_000

/** The parts of BullMQ that are used here. */
interface BullMQ {
  Queue: new (
    name: string,
    options: object
  ) => { addBulk(jobs: readonly object[]): Promise<unknown>; close(): Promise<void> }
  Worker: new (
    name: string,
    handler: (job: { id: string }) => Promise<void>,
    options: object
  ) => { close(): Promise<void> }
}

export async function bullmq({ jobs, workers, bodyBytes }: Workload): Promise<Contender> {
  const installed = await installPackages(['bullmq@6.9.14', 'ioredis@6.2.0'])
  const { Queue, Worker } = createRequire(__filename)(installed) as BullMQ
  const directory = new TemporaryDirectory()
  const connection = { host: '127.0.0.1', port: await freePort() }
  let ready!: () => void
  const isReady = new Promise<void>(resolve => (ready = resolve))
  const settings = { bind: connection.host, port: connection.port, dir: directory.path, appendonly: 'yes', save: '' }
  const redis = new OwnedProcess(
    'redis-server',
    Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
    { onLine: line => line.includes('Ready to accept connections') && ready() }
  )
  await isReady
  const queue = new Queue('jobs', { connection })
  const job = { name: 'job', data: 'x'.repeat(bodyBytes), opts: { removeOnComplete: true } }
  return {
    async drain() {
      for (let added = 0; added < jobs; added += ADD_BATCH) {
        await queue.addBulk(Array.from({ length: Math.min(ADD_BATCH, jobs - added) }, () => job))
      }
      const { record, seconds } = stopwatch(jobs)
      const worker = new Worker('jobs', async ({ id }) => record(id), { connection, concurrency: workers })
      return seconds.finally(() => worker.close())
    },
    async [Symbol.asyncDispose]() {
      await queue.close()
      await redis.kill()
      directory[Symbol.dispose]()
    }
  }
}
