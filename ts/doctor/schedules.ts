import type { Admin } from '../admin/admin.js'
import type { Finding } from './finding.js'
import { warning } from './finding.js'

/** Schedules that may fire at other times than intended. A broker that cannot be asked, or has no schedules, has no finding here. */
export async function examineSchedules(admin: Admin): Promise<Finding[]> {
  const schedules = await admin.schedules.list().catch(() => [])
  return schedules.flatMap(({ name, ambiguity }) =>
    ambiguity === undefined ? [] : [warning(`schedule ${name} may fire at other times than intended`, ambiguity)]
  )
}
