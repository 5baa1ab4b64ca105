/** The check of support/background-errors. If it stopped working, no other test would notice. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Oneways } from '../../ts/client/send/transport/oneways.js'
import type { Sender } from '../../ts/client/send/sender.js'
import {
  BrokerError,
  ConnectionError,
  MessageQueue,
  MessagesDamagedError,
  MessagesExpiredError,
  ProtocolError,
  RouteError,
  StoreError,
  TimeoutError
} from '../../ts/index.js'
import { ACCESS_DENIED, LISTENER_FAILURE, NOT_FOUND, OUTAGE, allow } from '../support/background-errors.js'
import { TemporaryDirectory } from '../support/owned.js'

const UNEXPECTED = /unexpected background error/
const address = 'a:10911'
const refused = new ConnectionError('refused', address)

const load = (path: string): string => `require(${JSON.stringify(join(__dirname, path))})`

/** `misuse()` makes a producer report that it ignores a priority. */
const PROLOGUE = `
const { it } = require('node:test')
const { Producer } = ${load('../../ts/index.js')}
const { allow, allowInFile } = ${load('../support/background-errors.js')}
const { FakeRemoting, registryOf, settle } = ${load('../support/fakes/fake-remoting.js')}
async function misuse(options) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  remoting.onSend = send => send.pending.onSent(0, 0, 0, 0, 'ID', true, undefined)
  const producer = new Producer({ namesrvAddr: '127.0.0.1:1', producerGroup: 'g', ...options }, registryOf(remoting))
  await producer.start()
  await producer.send({ topic: 'T', body: 'b', priority: 'high' })
  await producer.shutdown()
  await settle()
}
`

function run(program: string, name = 'child.test.js') {
  using directory = new TemporaryDirectory()
  const file = join(directory.path, name)
  writeFileSync(file, PROLOGUE + program)
  // Under `node --test`, this variable would make the child report in a binary format.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
  return spawnSync(process.execPath, ['--test-reporter=tap', file], { encoding: 'utf8', env })
}

describe('a background error', () => {
  it('fails the test whose client has not allowed it, with its text and a hint', () => {
    const { status, stdout } = run(`
      it('allowed', () => misuse({ onError: allow(/priority is ignored/) }))
      it('by default', () => misuse())
      it('another kind', () => misuse({ onError: allow(/expired/) }))`)
    assert.deepEqual(stdout.match(/^(?:not )?ok \d/gm), ['ok 1', 'not ok 2', 'not ok 3'])
    assert.match(stdout, /unexpected background error: InvalidArgumentError: .*priority is ignored.*\n.*allowInFile/)
    assert.equal(status, 1)
  })

  it('fails the file if its test has ended', () => {
    const { status, stdout } = run(`it('ends early', () => void setImmediate(misuse))`)
    assert.match(stdout, /^ok 1/m)
    assert.match(stdout, UNEXPECTED)
    assert.equal(status, 1)
  })

  it('can be allowed for a whole file', () => {
    const { status, stdout } = run(`allowInFile(/priority is ignored/); it('passes', () => misuse())`)
    assert.equal(status, 0, stdout)
  })

  it('stays a warning in a program that is not a test', () => {
    const { status, stderr } = run('misuse({ onError: allow() })', 'benchmark.js')
    assert.match(stderr, /priority is ignored/)
    assert.equal(status, 0)
  })
})

describe('the shared kinds of background errors', () => {
  const allowAll = allow(OUTAGE, NOT_FOUND, ACCESS_DENIED, LISTENER_FAILURE)

  it('allow a late response always, and an outage only on request', () => {
    allow()(new TimeoutError('no response', 3_000, { address }), 'pulling')
    const notMaster = new BrokerError(1, '', address, 11, { cause: 'notMaster' })
    for (const error of [refused, new RouteError('no name server', { cause: refused }), notMaster]) {
      assert.throws(() => allow()(error, 'pulling'), UNEXPECTED)
      allow(OUTAGE)(error, 'pulling')
    }
  })

  it('never cover expired, damaged, lost or skipped messages', () => {
    const queue = new MessageQueue('T', 'a', 0)
    const errors = [
      new MessagesExpiredError(queue, 0, 1),
      new MessagesDamagedError(queue, 0, 1),
      new BrokerError(14, 'the message is damaged and is being repaired', address, 11),
      new StoreError('the broker lost the end of its log'),
      new ProtocolError('bodies cannot be decompressed')
    ]
    for (const error of errors) assert.throws(() => allowAll(error, 'pulling'), UNEXPECTED)
  })

  it('never cover dropped one-way sends, although an outage causes them', () => {
    const instance = { report: allowAll, routes: { masterAddress: () => address } }
    // The report reads only these fields of its sender.
    const oneways = new Oneways({ instance, table: {} } as unknown as Sender)
    oneways.dropped(1, 'a', refused)
    assert.throws(() => oneways.flush(), UNEXPECTED)
    const unread = new TimeoutError('the last one-way sends may be lost', 3_000, { address })
    assert.throws(() => allowAll(unread, 'shutting down the producer'), UNEXPECTED)
  })
})
