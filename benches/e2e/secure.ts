/** `npm run bench -- --secure`: each maker's client on its own broker, plain and with TLS and signatures, interleaved. */
import { ApacheBroker, ApacheNameServer } from '../../__test__/interop/helpers/apache-server.js'
import { TemporaryDirectory } from '../../__test__/interop/helpers/owned.js'
import { tlsFixture, tlsFlags } from '../../__test__/interop/helpers/secured-flags.js'
import { Admin } from '../../ts/index.js'
import { warmMemory } from '../warm-memory.js'
import { checkRoom, gibOfMeasure } from './disk.js'
import { Load } from './load.js'
import { type Numbers, type Pair, measureSend, sendMeasures } from './measures.js'
import type { BenchOptions } from './options.js'
import { alone } from './paused.js'
import {
  type BenchServer,
  type Side,
  SURVIVES_PAUSES,
  aclWith,
  apacheOptions,
  apacheServer,
  startNative
} from './servers.js'
import { median } from './statistics.js'

const TOPIC = 'Load'
const ADMIN = { accessKey: 'admin', secretKey: 'admin-secret' }
/** Not a super user, whose policies would be skipped. */
const SENDER = { accessKey: 'sender', secretKey: 'sender-secret' }
const ACL = aclWith(ADMIN)
const CERTIFICATE = { 'tls.server.certPath': tlsFixture('server.pem'), 'tls.server.keyPath': tlsFixture('server.key') }

interface Contender extends Pair {
  readonly name: string
  readonly rounds: Numbers[]
}

async function startServer(side: Side, isSecure: boolean, directory: TemporaryDirectory): Promise<BenchServer> {
  if (side === 'ours') return startNative(isSecure ? { ...ACL, ...CERTIFICATE } : {})
  const flags = tlsFlags(directory, { mode: 'permissive', clientAuth: false })
  const nameServer = await ApacheNameServer.start(flags, undefined, SURVIVES_PAUSES)
  const options = apacheOptions(nameServer.port)
  const heap = [...options.heap, ...flags.filter(flag => flag.startsWith('-Dtls.'))]
  return apacheServer(
    nameServer,
    await ApacheBroker.start({ ...options, heap, properties: { ...options.properties, ...ACL } })
  )
}

async function startLoad(server: BenchServer, isSecure: boolean, bodyBytes: number): Promise<Load> {
  const namesrvAddr = `127.0.0.1:${server.nameServerPort}`
  await using admin = new Admin({ namesrvAddr, credentials: ADMIN })
  await admin.start()
  await admin.topics.create(TOPIC, { readQueueNums: 4, writeQueueNums: 4 })
  if (isSecure) {
    await admin.access.createUser(SENDER.accessKey, { password: SENDER.secretKey })
    await admin.access.allow(`User:${SENDER.accessKey}`, [
      { resource: `Topic:${TOPIC}`, actions: ['Pub'], decision: 'Allow' }
    ])
  }
  return await Load.start(
    server.side,
    namesrvAddr,
    TOPIC,
    bodyBytes,
    isSecure ? [SENDER.accessKey, SENDER.secretKey] : []
  )
}

/** Measures the first way of sending that `--sends` selects, by default 64 waiting senders. Returns the report. */
export async function benchSecure(options: BenchOptions, owned: AsyncDisposable[]): Promise<string> {
  using directory = new TemporaryDirectory()
  const measure = sendMeasures({ ...options, sends: options.sends || 'send 64' })[0]!
  checkRoom(gibOfMeasure({ seconds: options.seconds * options.rounds }))
  const contenders: Contender[] = []
  for (const side of options.brokers) {
    for (const isSecure of side === 'ours' ? [false, true] : [true]) {
      const server = await startServer(side, isSecure, directory)
      owned.push(server)
      const load = await startLoad(server, isSecure, options.bodyBytes)
      owned.push(load)
      contenders.push({
        name: `${side}, ${isSecure ? 'TLS and signatures' : 'plain'}`,
        client: side,
        server,
        load,
        rounds: []
      })
      // One sender connects first, so that 64 do not wait for a cold handshake.
      await load.send({ ...measure, inFlight: 1 }, 0.5)
      await load.send(measure, side === 'ours' ? 2 : options.warmupSeconds)
    }
  }
  for (let round = 0; round < options.rounds; round++) {
    for (const contender of contenders) {
      warmMemory()
      contender.rounds.push(await alone(contender, contenders, () => measureSend(contender, measure, options.seconds)))
    }
  }
  return contenders.map(contender => reportLine(contender, measure.name)).join('')
}

function reportLine({ name, rounds }: Contender, measure: string): string {
  const values = (figure: string): number[] => rounds.map(round => round[`${measure} ${figure}`]!)
  const rates = values('per s').map(Math.round)
  const [client, broker] = ['client', 'broker'].map(part => median(values(`${part} cpu us`)).toFixed(1))
  const failed = values('failed').reduce((sum, count) => sum + count)
  return `${name}: ${median(rates)} msg/s (${rates.join(', ')}); CPU per message: client ${client} us, broker ${broker} us; ${failed} failed\n`
}
