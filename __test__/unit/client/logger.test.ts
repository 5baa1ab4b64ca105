import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ClientStatus } from '../../../ts/client/client-status.js'
import { parseLogger } from '../../../ts/client/logger.js'

const failed = { topic: 'Orders', msgId: 'ID', keys: 'a b', attempt: 2 }
const TEXT = 'consuming: boom [topic=Orders, msgId=ID, keys="a b", attempt=2]'

function logged(error: Error, members: object = {}): unknown[] {
  let line: unknown[] = []
  const log = (...given: unknown[]): void => void (line = given)
  const logger = parseLogger('logger', { debug: log, info: log, warn: log, error: log, ...members })
  new ClientStatus({ logger, onError: undefined }).report(error, 'consuming', failed)
  return line
}

it('a logged failure identifies its message in the fields and in the text', () => {
  const err = new Error('boom')
  assert.deepEqual(logged(err), [{ err, doing: 'consuming', ...failed }, TEXT])
})

it('a winston logger gets one entry, with an error that survives JSON', () => {
  const error = new TypeError('boom')
  const line = JSON.parse(JSON.stringify(logged(error, { transports: [], log: () => undefined }))) as unknown
  const err = { name: 'TypeError', message: 'boom', stack: error.stack }
  assert.deepEqual(line, [{ err, doing: 'consuming', ...failed, message: TEXT }])
})
