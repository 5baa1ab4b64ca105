/** The broker or the flood of quotas.ts, in a process of its own. Arguments: serve, or flood NAME_SERVER. */
import { once } from 'node:events'
import { TemporaryDirectory } from '../__test__/support/owned.js'
import { Producer, startServer } from '../ts/index.js'

export const BODY = Buffer.alloc(1024, 'x')
const FLOOD_IN_FLIGHT = 1_024

export const keyOf = (user: string) => ({ accessKey: user, secretKey: `secret-of-${user}` })

export async function startProducer(namesrvAddr: string, user: string): Promise<Producer> {
  const producer = new Producer({ namesrvAddr, producerGroup: user, credentials: keyOf(user), sendMsgTimeout: 30_000 })
  await producer.start()
  return producer
}

async function serve(): Promise<void> {
  // A server without a directory has small log files.
  using directory = new TemporaryDirectory()
  await using server = await startServer({ dataDir: directory.path, auth: { admin: keyOf('root') } })
  process.send!(server.nameServerAddress)
  await once(process, 'disconnect')
}

/** Responds to each message with its rate since the last one. */
async function flood(namesrvAddr: string): Promise<void> {
  await using producer = await startProducer(namesrvAddr, 'loud')
  let [sent, since] = [0, performance.now()]
  process.on('message', () => {
    process.send!((sent * 1000) / (performance.now() - since))
    ;[sent, since] = [0, performance.now()]
  })
  const sendOn = async (): Promise<void> => {
    for (; process.connected; sent++) await producer.send({ topic: 'loud', body: BODY })
  }
  process.send!('ready')
  await Promise.all(Array.from({ length: FLOOD_IN_FLIGHT }, sendOn))
}

if (require.main === module) void (process.argv[2] === 'serve' ? serve() : flood(process.argv[3]!))
