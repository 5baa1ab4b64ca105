/** A mixed pair under Apache's controller. The other combinations are in `long/replication.test.ts`. */
import { it } from 'node:test'
import { ReplicaGroup, sendAcknowledged } from './helpers/replicas.js'

it("copies Apache's master, takes over its role, and is copied by it", async () => {
  await using group = await ReplicaGroup.underApachesController()
  const apache = await group.start('apache', 'a')
  await group.untilLeads(apache, 0)
  const ours = await group.start('ours', 'b')
  await group.untilLeads(apache, 1)
  await sendAcknowledged(apache, 8)
  await group.elect(2)
  await group.untilLeads(ours, 1)
  await sendAcknowledged(ours, 8)
  await group.untilEqual(ours, apache, 16)
})
