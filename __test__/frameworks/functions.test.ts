/**
 * From a sender through the gateway and `consume --post` to functions that use Fastify, Express and CloudEvents' SDK.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type RequestListener, type ServerResponse, createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { type Gateway, type Server, startGateway, startServer } from '../../ts/index.js'
import '../support/background-errors.js'
import { Cli, succeeds } from '../support/cli.js'
import { startProducer } from '../support/clients/clients.js'
import { call } from '../support/gateway.js'
import { until } from '../support/until.js'
import { load } from './helpers/packages.js'

const SECRET = `whsec_${randomBytes(32).toString('base64')}`
const ORDER = { id: 7, city: 'Zürich' }

interface Parsed {
  readonly body: unknown
}

async function serve(listener: RequestListener) {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  return { url, [Symbol.dispose]: () => server.close().closeAllConnections() }
}

async function serveFastify(bodies: unknown[]) {
  const app = (await load('fastify@5.12.10'))()
  app.post('/', async ({ body }: Parsed) => bodies.push(body))
  await app.ready()
  return serve(app.routing)
}

const words = (topic: string, url: string, flags: string) =>
  `consume -t ${topic} -g ${topic} --from-first --post ${url} ${flags}`.split(' ')

describe('a function behind consume --post', () => {
  let server: Server
  let gateway: Gateway
  before(async () => {
    server = await startServer()
    gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
  })
  after(async () => {
    await gateway.shutdown()
    await server.shutdown()
  })
  const env = () => ({ NAMESRV_ADDR: server.nameServerAddress, ROCKETMQ_WEBHOOK_SECRET: SECRET })
  const push = (topic: string, url: string, count: number) =>
    succeeds(words(topic, url, `--content-type auto --count ${count}`), env())

  async function send(topic: string, body: string, type?: string): Promise<void> {
    const headers = type === undefined ? {} : { 'content-type': type }
    assert.equal((await call(gateway, `/v1/topics/${topic}/messages`, { body, headers })).status, 201)
  }

  /** With its type, as `fetch()` and curl do by default, and from a producer. */
  async function sendFourOrders(topic: string): Promise<void> {
    const body = JSON.stringify(ORDER)
    for (const type of ['application/json', undefined, 'application/x-www-form-urlencoded'])
      await send(topic, body, type)
    await using producer = await startProducer(server)
    await producer.send({ topic, body })
  }

  it('gets parsed JSON in Fastify, from every kind of sender', async () => {
    const bodies: unknown[] = []
    using endpoint = await serveFastify(bodies)
    await sendFourOrders('Fastify')
    await push('Fastify', endpoint.url, 4)
    assert.deepEqual(bodies, [ORDER, ORDER, ORDER, ORDER])
  })

  it('is refused by Fastify without the flag, which the report names', async () => {
    using endpoint = await serveFastify([])
    await send('Refused', JSON.stringify(ORDER), 'application/json')
    await using command = new Cli(words('Refused', endpoint.url, '--post-backoff 1h'), env())
    await until('it reports the failure', () => command.stderr.includes('415'))
    assert.match(command.stderr, /415 Unsupported Media Type.*--content-type auto/)
  })

  it('gets parsed JSON and forms in Express', async () => {
    const express = await load('express@5.3.0')
    const bodies: unknown[] = []
    const app = express().use(express.json(), express.urlencoded())
    app.post('/', ({ body }: Parsed, response: ServerResponse) => response.end(String(bodies.push(body))))
    using endpoint = await serve(app)
    await sendFourOrders('Express')
    await push('Express', endpoint.url, 4)
    await send('Express', 'city=Bern', 'application/x-www-form-urlencoded')
    await push('Express', endpoint.url, 1)
    assert.deepEqual(bodies, [ORDER, ORDER, ORDER, ORDER, { city: 'Bern' }])
  })

  for (const mode of ['binary', 'structured']) {
    it(`gets the events of CloudEvents' SDK unchanged, in ${mode} mode`, async () => {
      const { CloudEvent, HTTP } = await load('cloudevents@10.0.0')
      const got: [string, unknown][] = []
      using endpoint = await serve(async (request, response) => {
        const body = await text(request)
        const { id, subject, data } = HTTP.toEvent({ headers: request.headers, body })
        got[Number(id)] = [subject, data]
        response.end()
      })
      const subjects = ['Q3 report.pdf', 'repos/a%2Fb', '50% off']
      for (const [id, subject] of subjects.entries()) {
        const event = new CloudEvent({ id: String(id), source: '/shop', type: 'saved', subject, data: ORDER })
        assert.equal((await call(gateway, `/v1/topics/${mode}/messages`, HTTP[mode](event))).status, 201)
      }
      await push(mode, endpoint.url, subjects.length)
      assert.deepEqual(
        got,
        subjects.map(subject => [subject, ORDER])
      )
    })
  }
})
