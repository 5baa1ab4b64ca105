import * as fc from 'fast-check'
import { step } from './define.js'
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
  )
}
