/** Drains backlogs through a proxy. Arguments: PROXY, and PACKAGE_DIRECTORY for Apache's SDK instead of ours. */
import { serveRequests } from '../e2e/serve-requests.js'
import { stopwatch } from '../pop/contender.js'
import { type Client, MAX_RECEIVE, type Stoppable, apacheClient, ourClient } from './clients.js'

export type Style = 'push' | 'simple'

export interface DrainRequest {
  readonly style: Style
  readonly topic: string
  readonly group: string
  readonly jobs: number
  readonly concurrency: number
}

/** Measured from the first job to the last. */
export interface Drained {
  readonly seconds: number
  /** Of all threads of this process. */
  readonly cpuSeconds: number
}

type Request = ({ readonly op: 'drain' } & DrainRequest) | { readonly op: 'stop' }

const [proxy = '', packageDirectory] = process.argv.slice(2)
const client: Client = packageDirectory === undefined ? ourClient(proxy) : apacheClient(proxy, packageDirectory)

/** Runs as many loops of receives as fill the concurrency. */
async function startLoops(request: DrainRequest, runJob: (id: string) => void): Promise<Stoppable> {
  const consumer = await client.startSimple(request, runJob)
  const stopping = new AbortController()
  const loops = Array.from({ length: Math.ceil(request.concurrency / MAX_RECEIVE) }, async () => {
    while (!stopping.signal.aborted) await consumer.runBatch()
  })
  return {
    async shutdown() {
      stopping.abort()
      await Promise.all(loops)
      await consumer.shutdown()
    }
  }
}

let running: Stoppable | undefined

async function drain(request: DrainRequest): Promise<Drained> {
  const watch = stopwatch(request.jobs)
  let cpuAtFirstJob: NodeJS.CpuUsage | undefined
  const runJob = (id: string): void => {
    cpuAtFirstJob ??= process.cpuUsage()
    watch.record(id)
  }
  running = await (request.style === 'push' ? client.startPush(request, runJob) : startLoops(request, runJob))
  const seconds = await watch.seconds
  const { user, system } = process.cpuUsage(cpuAtFirstJob)
  return { seconds, cpuSeconds: (user + system) / 1e6 }
}

void serveRequests(async (request: Request) => (request.op === 'drain' ? drain(request) : running?.shutdown())).then(
  () => process.exit(0)
)
