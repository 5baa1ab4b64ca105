import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ControllerStatus } from '../../../ts/admin/failover/failover-state.js'
import { judgeControllers } from '../../../ts/doctor/controllers.js'

const leader: ControllerStatus = {
  address: 'a:1',
  state: 'leader',
  hasQuorum: true,
  clusterId: 'c',
  problem: undefined,
  peers: ['a:1', 'b:1'],
  joining: []
}

test('a node that was added and does not vote is a warning that says how to undo the change', () => {
  assert.doesNotMatch(JSON.stringify(judgeControllers([leader])), /warning/)
  assert.match(
    JSON.stringify(judgeControllers([{ ...leader, joining: ['b:1'] }])),
    /warning.*b:1 does not vote yet.*peers remove b:1/
  )
})
