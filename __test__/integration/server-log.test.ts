import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { until } from '../interop/helpers/until.js'
import { cli } from './helpers/cli.js'

const data = mkdtempSync(join(tmpdir(), 'rocketmq-log-'))
after(() => rmSync(data, { recursive: true, force: true }))

/** The log of a broker that registers and then receives a malformed frame. */
async function logOf(...flags: string[]): Promise<string[]> {
  await using server = cli('broker', '--port', '0', '--name-server-port', '0', '--data', data, ...flags)
  const { broker } = await server.untilServing()
  connect(Number(broker.split(':')[1]), '127.0.0.1')
    .on('error', () => undefined)
    .end(Buffer.alloc(16, 0xff))
  await until('the connection is logged', () => /connection from .*\n/.test(server.stderr))
  return server.stderr.trim().split('\n')
}

describe("the broker's log", () => {
  it('has one JSON object per line, with level, event and fields', async () => {
    const records = (await logOf('--log-format', 'json', '--log-level', 'debug')).map(line => JSON.parse(line))
    assert.deepEqual(new Set(records.map(record => record.level)), new Set(['DEBUG', 'INFO', 'WARN']))
    const refused = records.find(record => record.event === 'connection_refused')
    assert.match(refused.peer, /^127\.0\.0\.1:\d+$/)
    assert.ok(Date.parse(refused.timestamp) > 0)
  })

  it('leaves out what is below the level', async () => {
    assert.match((await logOf('--log-level', 'warn')).join('\n'), /^\S+Z WARN connection from [^\n]+$/)
  })
})
