import type { Admin } from '../../admin/admin.js'
import type { GroupConfig } from '../../admin/groups/group-settings.js'
import { isGroupOfUser } from '../../admin/groups/group-settings.js'
import { compareText } from '../../message/message-queue.js'
import { forEachBroker, type ReportGap } from './command.js'

/** Groups by name; `all` includes system groups. A group counts as enabled only if it is enabled on every broker. */
export async function listGroups(
  admin: Admin,
  { cluster, all = false }: { readonly cluster?: string; readonly all?: boolean },
  report: ReportGap
): Promise<GroupConfig[]> {
  const found = new Map<string, GroupConfig>()
  const add = async (_broker: unknown, address: string): Promise<void> => {
    for await (const config of admin.groups.configs(address)) {
      if (!all && !isGroupOfUser(config.group)) continue
      const consumeEnable = config.consumeEnable && found.get(config.group)?.consumeEnable !== false
      found.set(config.group, { ...config, consumeEnable })
    }
  }
  await forEachBroker(admin, cluster, add, report)
  return [...found.values()].sort((a, b) => compareText(a.group, b.group))
}
