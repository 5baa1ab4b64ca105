/** What `doctor` says of servers that are not well; they are played here. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { cli } from '../../support/cli.js'
import { FakeServer, knows, reply } from '../../support/fakes/fake-server.js'
import { freePort } from '../../support/ports.js'

const RUNTIME_INFO = 28
const BROKER_CONFIG = 26
const GET_ROUTE = 105
const NOT_SUPPORTED = 3
const MINUTE_MS = 60_000

describe('rocketmq-native doctor', () => {
  let broker: FakeServer
  let nameServer: FakeServer
  let other: FakeServer
  let closed: string

  before(async () => {
    closed = `127.0.0.1:${await freePort()}`
    broker = await FakeServer.start((request, socket) => {
      const table = {
        brokerVersionDesc: 'V5_5_0',
        // It has run for a minute, and its clock is ten and a half minutes behind.
        bootTimestamp: String(Date.now() - 11.5 * MINUTE_MS),
        runtime: '[ 0 days, 0 hours, 1 minutes, 0 seconds ]',
        commitLogDiskRatio: '0.91'
      }
      if (request.code === RUNTIME_INFO) socket.write(reply(request, { body: Buffer.from(JSON.stringify({ table })) }))
      else if (request.code === BROKER_CONFIG)
        socket.write(reply(request, { body: Buffer.from('brokerPermission=4\n') }))
      else socket.write(reply(request, { code: NOT_SUPPORTED }))
    })
    const full = knows(['full', broker.address], ['gone', closed])
    const half = knows(['full', broker.address])
    nameServer = await FakeServer.start((request, socket) => void socket.write(full(request)))
    other = await FakeServer.start((request, socket) => void socket.write(half(request)))
  })

  after(() => Promise.all([nameServer, other, broker].map(each => each?.[Symbol.asyncDispose]())))

  it('goes on to the topic behind a proxy, which lists no brokers', async () => {
    await using proxy = await FakeServer.start((request, socket) => {
      const route = {
        brokerDatas: [{ brokerName: 'b', cluster: 'C', brokerAddrs: { 0: `127.0.0.1:${socket.localPort}` } }],
        queueDatas: [{ brokerName: 'b', perm: 6, readQueueNums: 2, writeQueueNums: 2, topicSysFlag: 0 }]
      }
      const body = Buffer.from(JSON.stringify(route))
      socket.write(reply(request, request.code === GET_ROUTE ? { body } : { code: NOT_SUPPORTED }))
    })
    await using doctor = cli('doctor', '-n', proxy.address, '-t', 'Orders')
    assert.equal(await doctor.exited(), 0, doctor.stdout + doctor.stderr)
    assert.match(doctor.stdout, /is a proxy[^]*topic Orders has 2 queues[^]*0 faults, 1 warning/)
  })

  it('ends with its summary when no name server responds', async () => {
    await using doctor = cli('doctor', '-n', closed)
    assert.equal(await doctor.exited(), 1)
    assert.deepEqual([doctor.lines.at(-1), doctor.stderr], ['1 fault, 0 warnings', ''])
  })

  it('tells of each fault what to do, and ends with exit code 1', async () => {
    await using doctor = cli('doctor', '-n', `${nameServer.address};${other.address};${broker.address};${closed}`)
    assert.equal(await doctor.exited(), 1)
    for (const line of [
      `ok      name server ${nameServer.address} responds and lists full, gone`,
      `FAULT   ${broker.address} is a broker, not a name server`,
      `FAULT   name server ${closed} does not respond: `,
      `warning name server ${other.address} does not list gone, although another name server does`,
      '        -> list all name servers in namesrvAddr of gone',
      `FAULT   broker gone (${closed}) cannot be reached from here: `,
      '        -> it registered an address that only its own machine can reach: set brokerIP1',
      `warning the clock of broker full (${broker.address}) is 10 min behind that of this machine`,
      `FAULT   the disk of broker full (${broker.address}) is 91 % full: it refuses writes`,
      `FAULT   broker full (${broker.address}) is not writable (brokerPermission=4)`,
      '5 faults, 2 warnings'
    ]) {
      assert.ok(
        doctor.lines.some(each => each.startsWith(line)),
        `${line}\n\n${doctor.stdout}`
      )
    }
  })

  it('gives the same as JSON', async () => {
    await using doctor = cli('doctor', '-n', other.address, '--json')
    assert.equal(await doctor.exited(), 1)
    const findings = JSON.parse(doctor.stdout) as { level: string; what: string; advice?: string }[]
    assert.deepEqual(
      findings.map(({ level }) => level),
      ['ok', 'ok', 'warning', 'fault', 'fault']
    )
    assert.equal(findings.at(-1)!.advice, 'rocketmq-native config --broker full --set brokerPermission=6')
  })

  it('finishes its report when a broker of the group is gone', async () => {
    await using doctor = cli('doctor', '-n', nameServer.address, '-g', 'G', '--json')
    assert.equal(await doctor.exited(), 1)
    assert.match(doctor.stdout, /"group G cannot be examined: /)
  })
})

it('doctor reports dropped messages, stalled tasks and open access of a broker', async () => {
  let table: object = {
    droppedMessages: '3',
    lastDropReason: 'topic T was deleted',
    stalledServices: 'timers: disk full',
    bindAddress: '0.0.0.0',
    authenticationEnabled: 'false'
  }
  await using broker = await FakeServer.start(
    (request, socket) => void socket.write(reply(request, { body: Buffer.from(JSON.stringify({ table })) }))
  )
  await using nameServer = await FakeServer.start(
    (request, socket) => void socket.write(knows(['b', broker.address])(request))
  )
  await using troubled = cli('doctor', '-n', nameServer.address)
  assert.equal(await troubled.exited(), 1)
  assert.match(troubled.stdout, /^FAULT .* stalled background tasks: timers: disk full$/m)
  assert.match(troubled.stdout, /^warning .* dropped 3 .*: topic T was deleted$/m)
  assert.match(troubled.stdout, /^warning .* reachable from the network .* without authentication/m)

  table = { ...table, droppedMessages: '0', stalledServices: '', authenticationEnabled: 'true', tlsMode: 'enforcing' }
  await using healthy = cli('doctor', '-n', nameServer.address)
  await healthy.untilPrinted(/^0 faults, 0 warnings$/m)
})

it("doctor takes Apache's 5.5 with aclEnable for open, and config hides its passwords", async () => {
  const settings =
    'bindAddress=0.0.0.0\naclEnable=true\ninitAuthenticationUser={"password":"sesame"}\ninnerClientAuthenticationCredentials={"secretKey":"sesame"}\n'
  await using broker = await FakeServer.start((request, socket) => {
    const body = request.code === BROKER_CONFIG ? settings : JSON.stringify({ table: { brokerVersionDesc: 'V5_5_0' } })
    socket.write(reply(request, { body: Buffer.from(body) }))
  })
  await using nameServer = await FakeServer.start(
    (request, socket) => void socket.write(knows(['b', broker.address])(request))
  )
  await using doctor = cli('doctor', '-n', nameServer.address)
  await doctor.untilPrinted(/without authentication/)
  await using config = cli('config', '--json', '-n', nameServer.address)
  await config.untilPrinted(/"initAuthenticationUser":"\(hidden\)".*\n/)
  assert.doesNotMatch(config.stdout, /sesame/)
})

it('doctor does not take a slow response for a wrong clock', async () => {
  await using broker = await FakeServer.start((request, socket) => {
    // Two seconds behind, which is within the tolerance.
    const table = { bootTimestamp: String(Date.now() - 2_000), runtime: '[ 0 days, 0 hours, 0 minutes, 0 seconds ]' }
    if (request.code === BROKER_CONFIG) setTimeout(() => socket.write(reply(request, {})), 1_500)
    else socket.write(reply(request, { body: Buffer.from(JSON.stringify({ table })) }))
  })
  await using nameServer = await FakeServer.start(
    (request, socket) => void socket.write(knows(['b', broker.address])(request))
  )
  await using doctor = cli('doctor', '-n', nameServer.address)
  await doctor.exited()
  assert.match(doctor.stdout, /broker b .* responds/)
  assert.doesNotMatch(doctor.stdout, /the clock of/)
})
