/** What HTTP costs: sends through the gateway, beside a server that only reads them, and beside `sendBatch()`. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { Cli } from '../__test__/support/cli.js'
import { OwnedProcess, TemporaryDirectory } from '../__test__/support/owned.js'
import { until } from '../__test__/support/until.js'
import { Producer } from '../ts/index.js'
import { roundsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Scenario } from './runner/scenario.js'
import { tablesByMeasurement } from './runner/tables.js'

const CONNECTIONS = 64
const BATCH_MESSAGES = 1_000
const BATCHES_IN_FLIGHT = 4
const BODY = 'x'.repeat(128)

const BARE_SERVER = `
const server = require('node:http').createServer((request, response) => {
  request.resume().on('end', () => response.writeHead(201, { 'content-length': 2 }).end('{}'))
})
server.listen(0, '127.0.0.1', () => console.log('http://127.0.0.1:' + server.address().port))`

/** Calls `work` this often, from several loops at once, after a warm-up. @returns calls a second */
async function rateOf(count: number, loops: readonly (() => Promise<unknown>)[]): Promise<number> {
  const run = async (left: number): Promise<void> => {
    await Promise.all(
      loops.map(async work => {
        while (left-- > 0) await work()
      })
    )
  }
  await run(Math.ceil(count / 4))
  const startedAt = performance.now()
  await run(count)
  return (count / (performance.now() - startedAt)) * 1_000
}

/** Posts on plain sockets, because an HTTP client would take more CPU than the server. @returns requests a second */
async function postRate(url: string, path: string, body: string, connections: number, count: number): Promise<number> {
  const { hostname, port } = new URL(url)
  const head = `POST ${path} HTTP/1.1\r\nhost: ${hostname}\r\ncontent-length: ${body.length}`
  const request = Buffer.from(`${head}\r\n\r\n${body}`)
  const sockets = Array.from({ length: connections }, () => connect(Number(port), hostname).setNoDelay())
  await Promise.all(sockets.map(socket => once(socket, 'connect')))
  const loops = sockets.map(socket => {
    let missing = 0
    let settle = { resolve: (): void => undefined, reject: (_error: Error): void => undefined }
    socket.on('data', (chunk: Buffer) => {
      if (missing === 0) {
        const text = chunk.toString('latin1', 0, chunk.indexOf('\r\n\r\n') + 4)
        if (!/^HTTP\/1.1 20[01]/.test(text)) return settle.reject(new Error(chunk.toString()))
        missing = text.length + Number(/content-length: (\d+)/.exec(text)![1])
      }
      missing -= chunk.length
      if (missing === 0) settle.resolve()
    })
    return () =>
      new Promise<void>((resolve, reject) => {
        settle = { resolve, reject }
        socket.write(request)
      })
  })
  return rateOf(count, loops).finally(() => sockets.forEach(socket => socket.destroy()))
}

async function withBroker(measure: (nameServer: string) => Promise<number>): Promise<number> {
  using directory = new TemporaryDirectory()
  await using server = new Cli(['broker', '--data', directory.path, '--port', '0', '--name-server-port', '0'])
  return await measure((await server.untilServing()).nameServer)
}

function withGateway(measure: (url: string) => Promise<number>): Promise<number> {
  return withBroker(async nameServer => {
    await using gateway = new Cli(['gateway', '-n', nameServer, '--gateway-port', '0'])
    return await measure(await until('it listens', () => /http:\S+:\d+/.exec(gateway.stdout)?.[0]))
  })
}

async function singles(isGateway: boolean, count: number): Promise<number> {
  const measure = (url: string): Promise<number> =>
    postRate(url, '/v1/topics/Http/messages?tags=paid&keys=order-7', BODY, CONNECTIONS, count)
  if (isGateway) return withGateway(measure)
  const bare = new OwnedProcess(process.execPath, ['-e', BARE_SERVER])
  return measure(await until('it listens', () => /http:\S+/.exec(bare.output)?.[0])).finally(() => bare.kill())
}

async function batches(isGateway: boolean, count: number): Promise<number> {
  const fields = Array.from({ length: BATCH_MESSAGES }, (_, at) => ({
    body: BODY,
    tags: 'paid',
    keys: [`order-${at}`]
  }))
  const requests = Math.ceil(count / BATCH_MESSAGES)
  const lines = fields.map(each => JSON.stringify(each)).join('\n')
  const overHttp = (url: string): Promise<number> =>
    postRate(url, '/v1/topics/Http/batches', lines, BATCHES_IN_FLIGHT, requests)
  const directly = async (namesrvAddr: string): Promise<number> => {
    await using producer = new Producer({ namesrvAddr, producerGroup: 'http' })
    await producer.start()
    const messages = fields.map(({ body, tags, keys }) => ({ topic: 'Http', body, tags, keys }))
    return await rateOf(
      requests,
      Array(BATCHES_IN_FLIGHT).fill(() => producer.sendBatch(messages))
    )
  }
  return BATCH_MESSAGES * (await (isGateway ? withGateway(overHttp) : withBroker(directly)))
}

async function compare(run: Run): Promise<void> {
  const count = run.options.count('messages')
  await run.measure({
    systems: [
      { title: 'bare node:http, or sendBatch()', start: () => ({ isGateway: false }) },
      { title: 'gateway', start: () => ({ isGateway: true }) }
    ],
    measurements: [
      {
        name: `single sends of 128 B, ${CONNECTIONS} connections`,
        measure: async ({ isGateway }: { isGateway: boolean }) => ({ 'per s': await singles(isGateway, count / 10) })
      },
      {
        name: 'batches of 1,000 messages of 128 B',
        measure: async ({ isGateway }: { isGateway: boolean }) => ({ 'per s': await batches(isGateway, count) })
      }
    ]
  })
}

export const gateway: Scenario = {
  summary: 'Sends through the HTTP gateway, beside a bare HTTP server and sendBatch()',
  options: {
    rounds: roundsOption(3),
    messages: { help: 'for the batches, and a tenth for single sends', default: 1_000_000, quick: 20_000 }
  },
  run: compare,
  report: tablesByMeasurement
}
