/** Two plain masters, east and west, at a name server of its own. West is a process, so that it can be frozen. */
import { NameServer, startServer } from '../../../ts/index.js'
import { Cli, spawnCli } from '../cli.js'
import { startAdmin } from '../clients/clients.js'
import { TemporaryDirectory } from '../owned.js'
import { freePort } from '../ports.js'
import { until } from '../until.js'

export type PlainMasters = Awaited<ReturnType<typeof startPlainMasters>>

/** @param credentials for their administrator, if they are to have users */
export async function startPlainMasters(credentials?: { accessKey: string; secretKey: string }) {
  await using stack = new AsyncDisposableStack()
  const nameServer = await NameServer.start({ port: 0 })
  stack.use(nameServer)
  const nameServerAddress = nameServer.address
  const directory = stack.use(new TemporaryDirectory())
  const flags = ['-n', nameServerAddress, '--port', String(await freePort()), '--data', directory.path]
  const env = { ROCKETMQ_ACCESS_KEY: credentials?.accessKey, ROCKETMQ_SECRET_KEY: credentials?.secretKey }
  if (credentials !== undefined) flags.push('--auth')
  const spawnWest = () => spawnCli(['broker', '--broker-name', 'west', ...flags], env)
  let west = spawnWest()
  stack.defer(() => west[Symbol.asyncDispose]())
  const auth = credentials && { admin: credentials }
  stack.use(await startServer({ nameServers: [nameServerAddress], auth, config: { brokerName: 'east' } }))
  const admin = stack.use(await startAdmin({ nameServerAddress }, { credentials }))
  const untilRegistered = (count: number) =>
    until(`${count} masters are registered`, async () => (await admin.brokers.list()).length === count)
  await untilRegistered(2)
  const owned = stack.move()
  return {
    nameServerAddress,
    admin,
    /** Runs a command against them. */
    cli: (...words: string[]) => new Cli([...words, '-n', nameServerAddress], env),
    async stopWest() {
      await west.interrupt()
      await untilRegistered(1)
    },
    async startWest() {
      west = spawnWest()
      await untilRegistered(2)
    },
    /** It stays registered, and responds to nothing until the result is disposed. */
    freezeWest(): Disposable {
      process.kill(west.pid!, 'SIGSTOP')
      return { [Symbol.dispose]: () => void process.kill(west.pid!, 'SIGCONT') }
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}
