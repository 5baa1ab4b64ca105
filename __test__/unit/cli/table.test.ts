import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { table } from '../../../ts/cli/table.js'

describe('a table', () => {
  it('has columns as wide as their widest cell, numbers to the right', () => {
    const rows = [
      ['Orders', '1'],
      ['T', '1,000']
    ]
    assert.deepEqual(table(['topic', 'max'], rows), ['topic     max', 'Orders      1', 'T       1,000'])
  })

  it('puts texts to the left, and wraps the widest to the width of the terminal', () => {
    const rows = [
      ['a-topic-with-a-long-name', 'RW', '12,345'],
      ['订单', '-', '1.5 KiB']
    ]
    assert.deepEqual(table(['topic', 'perm', 'messages'], rows, 28), [
      'topic         perm  messages',
      'a-topic-with  RW      12,345',
      '-a-long-name',
      '订单          -      1.5 KiB'
    ])
    for (const line of table(['topic', 'perm', 'messages'], rows, 28)) assert.ok(line.length <= 28)
  })

  it('takes any number of rows', () => {
    const rows = Array.from({ length: 300_000 }, (_, i) => ['T', String(i)])
    assert.equal(table(['topic', 'queue'], rows).length, 300_001)
  })

  it('shows control characters as what they are', () => {
    assert.deepEqual(table(['topic'], [['a\u001b[31m\u009b\nb']]), ['topic', 'a\\x1b[31m\\x9b\\x0ab'])
    assert.deepEqual(table(['a\u0085'], [['\u202e\ud800\u2028😀']]), ['a\\x85', '\\u202e\\ud800\\u2028😀'])
  })

  it('keeps the column whole that people copy from', () => {
    const id = 'C0000202354FEF6CAEB77BBF68160064'
    assert.equal(
      table(['id', 'tag'], [[id, 'order-created']], 41, { whole: 'id', preview: 'tag' })[1],
      `${id}  ord…ted`
    )
  })

  it('leaves out only as many minor columns as it must, and names them', () => {
    const rows = [['nightly-report', '0 3 * * MON-FRI', '2026-12-29 03:00', '2026-12-28 03:00']]
    assert.deepEqual(table(['NAME', 'WHEN', 'NEXT', 'LAST'], rows, 50, { minor: ['LAST', 'NEXT'] }), [
      'NAME            WHEN             NEXT',
      'nightly-report  0 3 * * MON-FRI  2026-12-29 03:00',
      '(LAST: widen the terminal, or use --json)'
    ])
  })

  it('wraps at spaces before it breaks a name', () => {
    assert.deepEqual(table(['GROUP', 'REASON'], [['a-group-with-a-long-name', 'no price 订单 given']], 36), [
      'GROUP                     REASON',
      'a-group-with-a-long-name  no price',
      '                          订单 given'
    ])
  })

  it('loses no character at any width', () => {
    const cells = ['订单-with-a-long-name😀', 'several words, and a_rather_long_one']
    for (let width = 14; width < 70; width++) {
      const lines = table(['A', 'B'], [cells], width).slice(1)
      assert.deepEqual([...lines.join('').replaceAll(' ', '')].sort(), [...cells.join('').replaceAll(' ', '')].sort())
      assert.ok(lines.every(line => line.length <= width))
    }
  })
})
