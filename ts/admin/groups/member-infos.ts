import { toError } from '../../errors.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import type { ConsumerInfo } from './clients.js'
import { ClientAdmin } from './clients.js'
import type { GroupMembers } from './group-members.js'

/** A connected member and its running info. */
export interface MemberInfo {
  readonly clientId: string
  readonly info: ConsumerInfo | Error
}

/** Asks all members for their running info. One that fails does not hide the others. */
export function readMemberInfos(
  requests: AdminRequests,
  group: string,
  members: GroupMembers | undefined,
  { signal }: AdminCallOptions
): Promise<MemberInfo[]> {
  const clients = new ClientAdmin(requests)
  const ask = async (clientId: string): Promise<ConsumerInfo | Error> => {
    try {
      return await clients.consumer(group, clientId, { signal })
    } catch (error) {
      if (signal?.aborted === true) throw error
      return toError(error)
    }
  }
  return Promise.all(
    (members?.connections ?? []).map(async ({ clientId }) => ({ clientId, info: await ask(clientId) }))
  )
}
