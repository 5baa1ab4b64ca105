/** Our broker and Apache's as replicas of each other, in either role. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { ReplicaGroup, TOPIC, logEnd, queueEnd, send, sendAcknowledged } from '../interop/helpers/replicas.js'
import { rawCommand } from '../support/clients/raw-command.js'

allowInFile(OUTAGE)

const [QUERY_CONSUMER_OFFSET, UPDATE_CONSUMER_OFFSET] = [14, 15]
const MASTER = { brokerRole: 'SYNC_MASTER', inSyncReplicas: 2, timerFlushIntervalMs: 3000 }
const SLAVE = { brokerRole: 'SLAVE', brokerId: 1 }
const OFFSET = { consumerGroup: 'TOOLS_CONSUMER', topic: TOPIC, queueId: '0', commitOffset: '5' }

for (const [first, second] of [
  ['ours', 'apache'],
  ['apache', 'ours']
] as const) {
  describe(`master: ${first}, slave: ${second}`, { timeout: 400_000 }, () => {
    it('copies log, topics and offsets with fixed roles, and goes on after a crash of the slave', async () => {
      await using group = await ReplicaGroup.withFixedRoles()
      const master = await group.start(first, 'a', MASTER)
      let slave = await group.start(second, 'b', SLAVE)
      await group.untilLeads(master, 1)
      await sendAcknowledged(master, 8)
      assert.equal(await logEnd(slave), await logEnd(master))
      await slave.process.kill()
      await sendAcknowledged(master, 8, 'WAIT\u0001false')
      assert.equal((await rawCommand(master.port, UPDATE_CONSUMER_OFFSET, OFFSET)).code, 0)
      slave = await group.start(second, 'b', SLAVE)
      await group.untilEqual(master, slave, 16)
      await group.until(
        'the offset follows',
        async () => (await rawCommand(slave.port, QUERY_CONSUMER_OFFSET, OFFSET)).extFields?.['offset'] === '5'
      )
    })

    it('fails over, truncates the former master, and keeps timers through elections without a send', async () => {
      await using group = await ReplicaGroup.underApachesController()
      let a = await group.start(first, 'a')
      await group.untilLeads(a, 0)
      let b = await group.start(second, 'b')
      await group.untilLeads(a, 1)
      await sendAcknowledged(a, 5)
      await group.untilEqual(a, b, 5)

      // A frozen slave stays in the set, and dies with the unconfirmed message in its socket.
      const end = await logEnd(a)
      process.kill(b.process.pid, 'SIGSTOP')
      const unconfirmed = assert.rejects(send(a))
      await group.until('it is stored', async () => (await logEnd(a)) > end)
      await a.process.kill()
      await b.process.kill()
      await unconfirmed
      b = await group.start(second, 'b')
      await group.untilLeads(b, 0)
      await group.until('it takes sends', async () => (await send(b)) === 0)
      a = await group.start(first, 'a')
      await group.untilLeads(b, 1)
      await group.untilEqual(a, b, 6)

      await sendAcknowledged(b, 1, 'TIMER_DELAY_SEC\u000130')
      for (const [id, master] of [
        [1, a],
        [2, b],
        [1, a]
      ] as const) {
        await group.elect(id)
        await group.untilLeads(master, 1)
      }
      await sendAcknowledged(a, 3)
      await group.until('the timer is delivered', async () => (await queueEnd(a)) >= 10)
      await group.untilEqual(a, b, await queueEnd(a))
    })

    it("takes over the other's directory with its identity and epochs", async () => {
      await using group = await ReplicaGroup.underApachesController()
      const before = await group.start(first, 'a')
      await group.untilLeads(before, 0)
      const slave = await group.start('ours', 'b')
      await group.untilLeads(before, 1)
      await sendAcknowledged(before, 8)
      await before.stop()
      await group.untilLeads(slave, 0)
      await sendAcknowledged(slave, 2)
      const after = await group.start(second, 'a')
      await group.untilLeads(slave, 1)
      await group.elect(1)
      await group.untilLeads(after, 1)
      await sendAcknowledged(after, 2)
      await group.untilEqual(after, slave, 12)
    })
  })
}
