import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { startServer } from '../../ts/index.js'
import { startProducer } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'

const COUNT = 1_000_000
const IN_FLIGHT = 1_024

/** Prints the port of its HTTP server, and at the end its peak memory in KiB and the event loop's p99 delay in milliseconds. */
const SERVICE = `
const { PushConsumer } = require('rocketmq-native')
const delay = require('node:perf_hooks').monitorEventLoopDelay({ resolution: 1 })
const options = { namesrvAddr: process.argv[1], consumerGroup: 'billing', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }
const consumer = new PushConsumer(options)
let count = 0
consumer.subscribe('Orders', '*', async message => {
  JSON.parse(message.body)
  if (++count !== ${COUNT}) return
  const peak = /VmHWM:\\s*(\\d+)/.exec(require('node:fs').readFileSync('/proc/self/status', 'utf8'))[1]
  console.log(peak, delay.percentile(99) / 1e6)
})
const http = require('node:http').createServer((_request, response) => response.end('ok'))
http.listen(0, '127.0.0.1', () => {
  console.log(http.address().port)
  consumer.start().then(() => delay.enable())
})`

it(
  'an HTTP server keeps answering while its process drains a million messages',
  { skip: process.platform !== 'linux' },
  async t => {
    using directory = new TemporaryDirectory()
    await using server = await startServer({ dataDir: directory.path })
    await using producer = await startProducer(server, { sendMsgTimeout: 60_000 })
    const body = JSON.stringify(Array.from({ length: 24 }, (_, line) => ({ line, name: 'Green tea, tin of 50 g' })))
    let sent = 0
    const sendAll = async (): Promise<void> => {
      while (sent++ < COUNT) await producer.send({ topic: 'Orders', body })
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, sendAll))

    const service = spawn(process.execPath, ['-e', SERVICE, server.nameServerAddress], {
      cwd: repositoryRoot(),
      stdio: ['ignore', 'pipe', 'inherit']
    })
    t.after(() => service.kill())
    const lines = createInterface(service.stdout)
    const [port] = (await once(lines, 'line')) as [string]
    const ended = once(lines, 'line') as Promise<[string]>
    const waitsMs: number[] = []
    do {
      const startMs = performance.now()
      assert.equal(await (await fetch(`http://127.0.0.1:${port}/`)).text(), 'ok')
      waitsMs.push(performance.now() - startMs)
    } while ((await Promise.race([ended, pause(10)])) === undefined)

    const [peakKib, p99Ms] = (await ended)[0].split(' ').map(Number) as [number, number]
    const longestMs = Math.max(...waitsMs)
    t.diagnostic(
      `${Math.round(peakKib / 1024)} MiB, p99 delay ${p99Ms.toFixed(1)} ms, slowest of ${waitsMs.length} requests ${Math.round(longestMs)} ms`
    )
    assert.ok(peakKib * 1024 < 256e6, `${peakKib} KiB`)
    assert.ok(longestMs < 1_000, `${longestMs} ms`)
  }
)
