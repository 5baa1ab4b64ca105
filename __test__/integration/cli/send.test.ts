import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { run } from '../../../ts/cli/run.js'
import { Admin, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'
import { MemoryIo } from '../../support/memory-io.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'

const numbers = (count: number): string[] => Array.from({ length: count }, (_, index) => `${index}`)
const linesIn = ({ text }: { text: string }): string[] => text.split('\n').slice(0, -1)

function send(namesrvAddr: string, ...flags: string[]): { io: MemoryIo; exited: Promise<number> } {
  const io = new MemoryIo({ NAMESRV_ADDR: namesrvAddr })
  return { io, exited: run(['send', '-t', 'Lines', ...flags], io) }
}

/** The bodies of the topic's messages by their ids, once it has `count`. */
async function stored(namesrvAddr: string, count: number): Promise<Map<string, string>> {
  const io = new MemoryIo({ NAMESRV_ADDR: namesrvAddr })
  assert.equal(await run(['consume', '-t', 'Lines', '--from-first', '--json', '--count', `${count}`], io), 0)
  const messages = linesIn(io.stdout).map(line => JSON.parse(line) as { msgId: string; body: string })
  return new Map(messages.map(({ msgId, body }) => [msgId, body]))
}

describe('rocketmq-native send with many lines', () => {
  for (const [name, attributes, flags] of [
    ['on a priority topic', { 'message.type': 'PRIORITY' }, []],
    ['whose ordering key is a property', {}, ['-p', '__SHARDINGKEY=k']]
  ] as const) {
    it(`keeps lines ${name} in one queue`, async () => {
      await using server = await startServer()
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await admin.topics.create('Lines', { attributes })
      const { io, exited } = send(server.nameServerAddress, ...flags)
      io.stdin.end(numbers(6).join('\n'))
      assert.equal(await exited, 0, io.stderr.text)
      assert.equal(new Set(linesIn(io.stdout).map(line => line.split(' ')[3])).size, 1)
    })
  }

  it('stores and prints them in order, over all queues, without a round trip for each', async () => {
    // One at a time, they would take two and a half minutes.
    await using server = await startBehindLink({ roundTripMs: 50 })
    const lines = numbers(3_000)
    const { io, exited } = send(server.nameServerAddress)
    io.stdin.end(lines.join('\n'))
    await until('all are printed', () => linesIn(io.stdout).length === lines.length)
    assert.equal(await exited, 0, io.stderr.text)

    const results = linesIn(io.stdout).map(line => line.split(' '))
    const bodies = await stored(server.direct.nameServerAddress, lines.length)
    assert.deepEqual(
      results.map(([, msgId]) => bodies.get(msgId!)),
      lines
    )
    const byQueue = Map.groupBy(results, fields => fields[3])
    assert.equal(byQueue.size, 4)
    for (const queue of byQueue.values()) {
      assert.deepEqual(
        queue.map(fields => fields[4]),
        numbers(queue.length)
      )
    }
  })

  it('stops at a line that fails, names it, and sends no later one', async () => {
    await using server = await startServer()
    const { io, exited } = send(server.nameServerAddress, '--ordering-key', 'k')
    io.stdin.write(['a', 'b', '', 'c', 'x'.repeat(4 * 1024 * 1024 + 1), 'd', ''].join('\n'))
    assert.equal(await exited, 1)
    assert.equal(linesIn(io.stdout).length, 3)
    assert.match(io.stderr.text, /^rocketmq-native: line 5: .*4194304.*\n$/)
    const next = send(server.nameServerAddress, '--ordering-key', 'k', 'next')
    await next.exited
    assert.match(next.io.stdout.text, / 3\n$/)
  })

  it('prints the results of the lines before input that it cannot read', async () => {
    await using server = await startServer()
    const { io, exited } = send(server.nameServerAddress)
    io.stdin.end(`a\nb\nc\n${'x'.repeat(4 * 1024 * 1024 + 1)}`)
    assert.equal(await exited, 1)
    assert.equal(linesIn(io.stdout).length, 3)
    assert.match(io.stderr.text, /line \d+ has more than/)
  })

  it('sends each line as it is typed, and leaves quietly at a signal', async () => {
    await using server = await startServer()
    const { io, exited } = send(server.nameServerAddress)
    for (const count of [1, 2, 3]) {
      io.stdin.write('typed\n')
      await until('its result is printed', () => linesIn(io.stdout).length === count)
    }
    io.stop()
    assert.deepEqual([await exited, io.stderr.text], [143, ''])
  })

  it('has printed every stored message when a signal has stopped it', async () => {
    await using server = await startServer()
    const { io, exited } = send(server.nameServerAddress, '--ordering-key', 'k', '--count', '1000000000', 'x')
    await until('it is sending', () => linesIn(io.stdout).length > 100)
    io.stop()
    assert.equal(await exited, 143, io.stderr.text)
    const next = send(server.nameServerAddress, '--ordering-key', 'k', 'next')
    await next.exited
    assert.match(next.io.stdout.text, new RegExp(` ${linesIn(io.stdout).length}\n$`))
  })
})
