/** A backlog of transaction checks, beside the application. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { it } from 'node:test'
import type { TransactionCheck } from '../../../ts/client/transaction-check.js'
import type { PendingCheck } from '../../../ts/producer/transaction/checks.js'
import { TransactionChecks } from '../../../ts/producer/transaction/checks.js'
import { until } from '../../support/until.js'

const COUNT = 40
const cell = new Int32Array(new SharedArrayBuffer(4))

for (const size of [1, 20]) {
  it(`${size} checks at a time leave the event loop its turns, and each has its own context`, async t => {
    const context = new AsyncLocalStorage<string>()
    const seen: (string | undefined)[] = []
    let [inTurn, most, done] = [0, 0, 0]
    const timer = setInterval(() => (inTurn = 0), 1)
    t.after(() => (clearInterval(timer), context.disable()))
    async function perform({ latest: { address } }: PendingCheck): Promise<void> {
      seen.push(context.getStore())
      context.enterWith(address)
      await Promise.resolve()
      Atomics.wait(cell, 0, 0, 4)
      most = Math.max(most, ++inTurn)
      done++
    }
    const limits = {
      checkThreadPoolMinSize: size,
      checkThreadPoolMaxSize: size,
      checkRequestHoldMax: COUNT,
      queueLimit: 'count'
    } as const
    const checks = context.run('start', () => new TransactionChecks(limits, perform, assert.ifError))
    for (let n = 0; n < COUNT; n++)
      checks.add({ address: `broker-${n}`, key: String(n), record: Buffer.alloc(0) } as TransactionCheck)
    await until('all are checked', () => done === COUNT)
    assert.deepEqual([...new Set(seen)], ['start'])
    assert.ok(most <= 3, `${most} checks in a row`)
  })
}
