import * as fc from 'fast-check'
import { audit } from '../oracle/audit.js'
import { INDEX, pick, step } from './define.js'
import { confirm, repairDisk } from './recovery.js'

const GROUP = 'spare'

export const GROUP_STEPS = {
  /** Creates or changes a group without members, or deletes it. */
  changeGroup: step(
    5,
    fc.record({ retryMaxTimes: fc.option(fc.nat(9), { freq: 3 }) }),
    async (world, { retryMaxTimes }) => {
      const { groups } = world.admin
      const settings = retryMaxTimes === null ? undefined : { retryMaxTimes }
      await repairDisk(world)
      await confirm(world, `changing group ${GROUP}`, async () => {
        const exists = (await groups.config(GROUP, 'broker')) !== undefined
        if (settings !== undefined) await groups[exists ? 'update' : 'create'](GROUP, settings)
        else if (exists) await groups.delete(GROUP)
      })
      world.model.confirmed.set(`group ${GROUP}`, settings)
    }
  ),

  /** The new group has no offsets, so it must get every message again. */
  recreateGroup: step(3, fc.record({ group: INDEX }), async (world, args) => {
    const { model, admin } = world
    const subscriber = pick(
      model.subscribers.filter(each => !each.isBroadcast),
      args.group
    )
    if (subscriber === undefined) return
    const { group } = subscriber
    const exists = async (): Promise<boolean> => (await admin.groups.config(group, 'broker')) !== undefined
    await repairDisk(world)
    for (const member of world.members) if (member.subscriber === subscriber) await member.leave()
    await audit(world)
    await confirm(world, `deleting group ${group}`, async () => {
      if (await exists()) await admin.groups.delete(group, { offsets: true, brokers: ['broker'] })
    })
    await confirm(world, `creating group ${group}`, async () => {
      if (!(await exists())) await admin.groups.create(group)
    })
    model.offsetsDeleted(subscriber)
  })
}
