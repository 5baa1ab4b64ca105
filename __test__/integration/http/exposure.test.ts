/** A gateway beyond loopback. No test listens there. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Gateway } from '../../../ts/http/gateway.js'
import { readGatewayOptions } from '../../../ts/http/options.js'
import { type ServerOptions, ServerError, startGateway, startServer } from '../../../ts/index.js'
import { Cli } from '../../support/cli.js'
import { as, call } from '../../support/gateway.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'

/** Reserved for documentation, so a gateway that passes the check then fails to bind it. */
const FOREIGN = '192.0.2.1'
const MESSAGES = '/v1/topics/Orders/messages'
const auth = { admin: { accessKey: 'admin', secretKey: 'the-secret-of-admin' } }

const start = (namesrvAddr: string, allowUnsecured = false) =>
  startGateway({ namesrvAddr, host: FOREIGN, allowUnsecured })

describe('the start of a gateway beyond loopback', () => {
  it('is refused in front of a broker without users, unless that is allowed', async () => {
    await using server = await startServer()
    await assert.rejects(start(server.nameServerAddress), { name: 'ConfigError', message: /--allow-unsecured/ })
    await assert.rejects(start(server.nameServerAddress, true), ServerError)
    const words = ['gateway', '-n', server.nameServerAddress, '--gateway-host', FOREIGN]
    await new Cli(words).failsWith(/without users.*--secure.*--allow-unsecured/)
    await new Cli([...words, '--allow-unsecured']).failsWith(/cannot listen/)
  })

  it('goes on in front of a broker with users, and of a cluster that is down', async () => {
    await using server = await startServer({ auth })
    await assert.rejects(start(server.nameServerAddress), ServerError)
    await assert.rejects(start(`127.0.0.1:${await freePort()}`), ServerError)
  })
})

it('a gateway beyond loopback serves only callers whose password a broker has checked', async () => {
  const nameServerPort = await freePort()
  const reported: string[] = []
  const config = readGatewayOptions({
    namesrvAddr: `127.0.0.1:${nameServerPort}`,
    onError: ({ message }) => void reported.push(message)
  })
  await using gateway = await Gateway.start({ ...config, needsUsers: true })
  const send = async (headers = {}) => (await call(gateway, MESSAGES, { body: 'x', headers })).status
  const serve = (options: ServerOptions) => startServer({ ...options, nameServerPort })

  assert.deepEqual([await send(), await send(as('admin'))], [401, 503])
  {
    await using _ = await serve({ auth })
    await until('the user is served', async () => (await send(as('admin'))) === 201)
    assert.deepEqual([await send(), await send(as('admin', 'guess'))], [401, 401])
  }
  await using _ = await serve({})
  // More than the throttle allows, since none of them is known to be wrong.
  for (let count = 0; count < 12; count++) assert.equal(await send(as(`made-up-${count}`)), 503)
  assert.equal(await send(), 401)
  assert.equal((await call(gateway, '/v1/topics/Orders/events', { headers: as('made-up') })).status, 503)
  assert.match(reported.join('\n'), /has no users/)
})
