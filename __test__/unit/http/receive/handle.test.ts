import assert from 'node:assert/strict'
import { it } from 'node:test'
import { HandleReader, handleOf } from '../../../../ts/http/receive/handle.js'

const PLACE = { topic: 'Jobs', group: 'workers' }
const CHECKPOINT = {
  brokerName: 'bröker-a',
  topic: 'Jobs',
  retryFlag: '1',
  queueId: 3,
  startOffset: 40,
  popTime: 1_700_000_000_000,
  invisibleTime: 30_000,
  reviveQueueId: 2
} as const
const DELIVERY = {
  checkpoint: CHECKPOINT,
  offset: 41,
  commitLogOffset: 9_000,
  retries: 5,
  expiresAtMs: 1_700_000_030_000
}

it('a handle is the same as at a gateway of an earlier release', () => {
  const handle = 'MSAxIDMgNDAgMTcwMDAwMDAwMDAwMCAzMDAwMCAyIDQxIDkwMDAgNSAxNzAwMDAwMDMwMDAwIGJyw7ZrZXItYbhd_Rt2KJCZ'
  assert.equal(handleOf(PLACE, DELIVERY), handle)
  assert.deepEqual(new HandleReader(PLACE).read(handle), DELIVERY)
})

it('the handles of one pop share a checkpoint, and the same numbers at another broker do not', () => {
  const reader = new HandleReader(PLACE)
  const elsewhere = { ...DELIVERY, checkpoint: { ...CHECKPOINT, brokerName: 'broker-b' } }
  const [first, second, third] = [DELIVERY, { ...DELIVERY, offset: 42 }, elsewhere].map(delivery =>
    reader.read(handleOf(PLACE, delivery))
  )
  assert.equal(first!.checkpoint, second!.checkpoint)
  assert.deepEqual(third, elsewhere)
})
