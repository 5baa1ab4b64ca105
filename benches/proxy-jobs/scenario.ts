/** Our POP consumers beside those of Apache's SDK for Node.js, on the same port of one proxy of Apache's. */
import { join } from 'node:path'
import { ApacheProxy } from '../../__test__/interop/helpers/apache-proxy.js'
import { LineProcess } from '../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { Admin, type MessageQueue, Producer } from '../../ts/index.js'
import { NODEJS_CLIENT, nodejsClient } from '../e2e/nodejs-client.js'
import { cpuSecondsOfAll } from '../e2e/process-usage.js'
import { createTopic, startApache } from '../e2e/servers.js'
import { sendAll } from '../features/send-all.js'
import { roundsOption, warmupOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Figures, Scenario, System } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import type { DrainRequest, Drained, Style } from './worker.js'

const TOPIC = 'Jobs'
const BODY_BYTES = 1_024
/** They keep every queue filled to the end of a drain, because an empty receive takes at least 5 seconds. */
const SPARE_JOBS = 10_000
/** A window of the warm-up takes this share of the jobs. */
const WARM_UP_SHARE = 0.2

/** Stores the jobs on the broker itself, and returns their queues. */
async function fill(namesrvAddr: string, jobs: number): Promise<MessageQueue[]> {
  await using producer = new Producer({ namesrvAddr, producerGroup: 'jobs', sendMsgTimeout: 30_000 })
  await producer.start()
  const body = Buffer.alloc(BODY_BYTES, 'x')
  await sendAll(jobs, ended => producer.send({ topic: TOPIC, body }, ended))
  return await producer.fetchPublishMessageQueues(TOPIC)
}

async function compareClients(run: Run): Promise<void> {
  const [jobs, concurrency] = [run.options.count('jobs'), run.options.count('concurrency')]
  const sdkDirectory = await nodejsClient()
  // Apache's SDK writes logs to the home directory, whatever logger it is given.
  using home = new TemporaryDirectory()
  await using server = await startApache()
  const namesrvAddr = `127.0.0.1:${server.nameServerPort}`
  await createTopic(server, TOPIC)
  const queues = await fill(namesrvAddr, jobs + SPARE_JOBS)
  await using proxy = await ApacheProxy.start({ nameServerAddress: namesrvAddr, benchmark: true })
  await using admin = new Admin({ namesrvAddr, mqClientApiTimeout: 30_000 })
  await admin.start()
  let groups = 0

  /** Each drain is a new group on the same backlog. gRPC has no starting position, so its offsets are stored first. */
  async function newGroup(): Promise<string> {
    const group = `workers${groups++}`
    await admin.groups.create(group)
    for (const queue of queues) await admin.offsets.set(group, queue, 0)
    return group
  }

  async function drain(worker: LineProcess, style: Style, count: number): Promise<Figures> {
    const request: DrainRequest = { style, topic: TOPIC, group: await newGroup(), jobs: count, concurrency }
    const [proxyBefore, brokerBefore] = [cpuSecondsOfAll([proxy.process.pid]), cpuSecondsOfAll(server.pids)]
    const { seconds, cpuSeconds } = await worker.ask<Drained>('drain', request)
    const figures = {
      'Jobs a second': count / seconds,
      'CPU of the client per job, µs': (cpuSeconds * 1e6) / count,
      'CPU of the proxy per job, µs': ((cpuSecondsOfAll([proxy.process.pid]) - proxyBefore) * 1e6) / count,
      'CPU of the broker per job, µs': ((cpuSecondsOfAll(server.pids) - brokerBefore) * 1e6) / count
    }
    await worker.ask('stop')
    return figures
  }

  const system = (title: string, ...packageDirectory: string[]): System<LineProcess> => ({
    title,
    async start(owned) {
      const program = [join(__dirname, 'worker.js'), proxy.address, ...packageDirectory]
      const worker = new LineProcess(title, process.execPath, program, { env: { ...process.env, HOME: home.path } })
      owned.push(worker)
      const count = Math.ceil(jobs * WARM_UP_SHARE)
      await run.warmUp(`the proxy with ${title}`, async () => {
        await drain(worker, 'simple', count)
        return (await drain(worker, 'push', count))['Jobs a second']!
      })
      return worker
    }
  })
  await run.measure({
    systems: [system('ours'), system(NODEJS_CLIENT, sdkDirectory)],
    measurements: [
      { name: 'PushConsumer', measure: worker => drain(worker, 'push', jobs) },
      { name: 'SimpleConsumer, an ack for each', measure: worker => drain(worker, 'simple', jobs) }
    ]
  })
}

export const proxyJobs: Scenario = {
  summary: "Jobs of 1 KiB that do nothing, through Apache's proxy, with our client and Apache's SDK for Node.js",
  options: {
    rounds: roundsOption(),
    jobs: { help: 'of each measurement', default: 50_000, quick: 2_000 },
    concurrency: { help: "jobs in flight; Apache's PushConsumer has no such limit, and takes 1,024", default: 256 },
    warmup: warmupOption(90)
  },
  positionals: ['jobs', 'rounds'],
  run: compareClients,
  report: tablesByMeasurement
}
