/** The console and the gateway, each with a small heap, against callers that write faster than they read. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { type Socket, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { deflateRawSync } from 'node:zlib'
import { type Server, startServer } from '../../../ts/index.js'
import { ask } from '../../support/checks/console.js'
import { main } from '../../support/cli.js'
import { until } from '../../support/until.js'

const HEAP_MIB = 96

let server: Server
const children: ChildProcess[] = []

before(async () => void (server = await startServer()))
after(async () => {
  for (const child of children) child.kill('SIGKILL')
  await server.shutdown()
})

async function serve(command: 'console' | 'gateway'): Promise<string> {
  const words = [command, '-n', server.nameServerAddress, `--${command}-port`, '0']
  const child = spawn(process.execPath, [`--max-old-space-size=${HEAP_MIB}`, main, ...words], { stdio: 'pipe' })
  children.push(child)
  let printed = ''
  child.stdout.on('data', (data: Buffer) => (printed += data.toString()))
  child.stderr.resume()
  await until('it serves', () => printed.includes('ready in'))
  return /http:\S+/.exec(printed)![0]
}

function pipeline(url: string, requests: string): Socket {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => undefined)
  socket.write(requests)
  return socket
}

const request = (line: string, rest = '\r\n'): string => `${line} HTTP/1.1\r\nhost: localhost\r\n${rest}`
const SEND = request('POST /v1/topics/Flood/messages', 'content-length: 1\r\n\r\nx')

for (const [command, slow, other] of [
  ['console', request('GET /api/topics'), '/api/brokers'],
  ['gateway', SEND, '/health']
] as const) {
  describe(`the ${command}`, () => {
    let url: string
    before(async () => void (url = await serve(command)))

    it('works through a long pipeline, and serves others meanwhile', async () => {
      const socket = pipeline(url, slow.repeat(200_000))
      let [responses, rest] = [0, '']
      socket.on('data', (data: Buffer) => {
        const parts = (rest + data.toString()).split('HTTP/1.1 20')
        responses += parts.length - 1
        rest = parts.at(-1)!
      })
      // More than one read has, so it must have gone on reading.
      await until('it has responded to many', () => responses > 2_000 || socket.destroyed)
      assert.equal((await ask(url + other)).status, 200)
      assert.ok(!socket.destroyed)
      socket.destroy()
    })

    it('closes further long pipelines when many connections have one', async () => {
      const sockets = Array.from({ length: 100 }, () => pipeline(url, slow.repeat(3_000)).resume())
      await until('most are closed', () => sockets.filter(({ destroyed }) => destroyed).length >= 50)
      assert.equal((await ask(url + other)).status, 200)
      for (const socket of sockets) socket.destroy()
    })
  })
}

const send = (bytes: number, headers = ''): string =>
  request('POST /v1/topics/Piped/messages?orderingKey=a', `${headers}content-length: ${bytes}\r\n\r\n`) +
  'x'.repeat(bytes)

it('the gateway stores pipelined sends in their order, with bodies that span many reads', async () => {
  const sends = Array.from({ length: 30 }, (_, at) => send(at % 10 === 9 ? 300_000 : 1))
  const responses = await text(pipeline(await serve('gateway'), sends.join('') + send(1, 'connection: close\r\n')))
  const offsets = responses.matchAll(/"queueOffset":"(\d+)"/g).map(([, offset]) => Number(offset))
  assert.deepEqual([...offsets], [...Array.from({ length: 31 }).keys()])
})

it('the console refuses a cursor or a URL with too many elements', async () => {
  const url = `${await serve('console')}/api/messages?topic=TBW102`
  for (const json of [
    `[${'[{}],'.repeat(1_600_000)}[]]`,
    '['.repeat(8_000_000),
    `[${'["a",1],'.repeat(1e6)}["a",1]]`
  ]) {
    const refused = await ask(`${url}&cursor=${deflateRawSync(json).toString('base64url')}`)
    assert.deepEqual([refused.status, /cursor must be/.test(refused.text)], [400, true])
  }
  assert.match((await ask(url + '&a'.repeat(400_000))).text, /10000 parameters/)
})
