/** Three nodes of a cluster in this process, each with the options of `startServer()` that a test gives it. */
import { join } from 'node:path'
import { reservePorts } from '../../../ts/cluster/ports.js'
import { type Server, type ServerOptions, startServer } from '../../../ts/index.js'
import { PORT_STRIDE } from '../../../ts/native.js'
import { TemporaryDirectory } from '../owned.js'

const NODES = [0, 1, 2]
const MAX_GROUPS = 2

/** The port of a `host:port`. */
export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1))
}

/** Starts them with up to two replica groups. Disposal stops those that still run. */
export async function startPeerNodes(
  optionsOf: (index: number) => ServerOptions
): Promise<{ nodes: Server[] } & AsyncDisposable> {
  const directory = new TemporaryDirectory()
  const reservation = await reservePorts(NODES.length * MAX_GROUPS)
  const block = (index: number): number => reservation.first + index * MAX_GROUPS * PORT_STRIDE
  const peers = NODES.map(index => `127.0.0.1:${block(index) + 1}`)
  const start = (index: number): Promise<Server> =>
    startServer({
      peers,
      host: '127.0.0.1',
      nameServerPort: block(index) + 1,
      port: block(index) + 4,
      dataDir: join(directory.path, String(index)),
      ...optionsOf(index)
    })
  const results = await Promise.allSettled(NODES.map(start))
  const nodes = results.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
  const dispose = async (): Promise<void> => {
    await Promise.all(nodes.map(node => node.shutdown()))
    reservation.close()
    directory[Symbol.dispose]()
  }
  const failure = results.find(result => result.status === 'rejected')
  if (failure === undefined) return { nodes, [Symbol.asyncDispose]: dispose }
  await dispose()
  throw failure.reason
}
