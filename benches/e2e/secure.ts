/** Each maker's client on its own broker, plain and with TLS and signatures, interleaved. */
import { ApacheBroker, ApacheNameServer } from '../../__test__/interop/helpers/apache-server.js'
import { tlsFlags } from '../../__test__/interop/helpers/secured-flags.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { tlsFixture } from '../../__test__/support/tls.js'
import { Admin } from '../../ts/index.js'
import type { Run } from '../runner/run.js'
import type { Scenario, System } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { warmMemory } from '../warm-memory.js'
import { checkRoom, gibOfMeasure } from './disk.js'
import { Load } from './load.js'
import { type Pair, type SendMeasure, measureSend, pidsOf, sendMeasures } from './measures.js'
import { SEND_OPTIONS, SIDES } from './options.js'
import { rateOf } from './real/saturate.js'
import {
  type BenchServer,
  type Side,
  SURVIVES_PAUSES,
  aclWith,
  apacheOptions,
  apacheServer,
  startNative
} from './servers.js'

const TOPIC = 'Load'
const ADMIN = { accessKey: 'admin', secretKey: 'admin-secret' }
/** Not a super user, whose policies would be skipped. */
const SENDER = { accessKey: 'sender', secretKey: 'sender-secret' }
const ACL = aclWith(ADMIN)
const CERTIFICATE = {
  'tls.server.mode': 'permissive',
  'tls.server.certPath': tlsFixture('server.pem'),
  'tls.server.keyPath': tlsFixture('server.key')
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

function systemOf(run: Run, side: Side, isSecure: boolean, measure: SendMeasure): System<Pair> {
  const title = `${side}, ${isSecure ? 'TLS and signatures' : 'plain'}`
  return {
    title,
    async start(owned) {
      const directory = new TemporaryDirectory()
      owned.push({ [Symbol.asyncDispose]: async () => directory[Symbol.dispose]() })
      const server = await startServer(side, isSecure, directory)
      owned.push(server)
      const load = await startLoad(server, isSecure, run.options.number('bytes'))
      owned.push(load)
      // One sender connects first, so that 64 do not wait for a cold handshake.
      await load.send({ ...measure, inFlight: 1 }, 0.5)
      const window = async (seconds: number) => rateOf(await load.send(measure, seconds))
      await (side === 'ours' ? window(2) : run.warmUp(title, window))
      return { client: side, server, load }
    },
    pausedPids: pidsOf
  }
}

export const secure: Scenario = {
  summary: "Each maker's pair with TLS and signatures, and ours without",
  options: { ...SEND_OPTIONS, sends: { help: 'the first way of sending with this in its name', default: 'send 64' } },
  async run(run) {
    const seconds = run.options.number('seconds')
    const send = sendMeasures({ sends: run.options.text('sends') })[0]!
    checkRoom(gibOfMeasure({ seconds: seconds * run.options.number('rounds') }))
    const sides = run.options.list('brokers', SIDES)
    const systems = sides.map(side => systemOf(run, side, true, send))
    if (sides.includes('ours')) systems.push(systemOf(run, 'ours', false, send))
    const measure = (pair: Pair) => {
      warmMemory()
      return measureSend(pair, send, seconds)
    }
    await run.measure({ systems, measurements: [{ name: send.name, measure }] })
  },
  report: tablesByMeasurement
}
