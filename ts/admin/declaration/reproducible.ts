/** Keeps out of a description what exists, but what `apply` could not make again. */
import { type Path, pathText } from './paths.js'
import { isStorableResource } from './policies.js'
import { type Survey, unlessNotFound, withoutDefaults } from './section.js'
import type { Declared, GroupDeclaration, QuotaDeclarations, ScheduleDeclaration, UserDeclaration } from './types.js'

interface Sections {
  readonly topics: object
  readonly groups: Declared<GroupDeclaration>
  readonly users: Declared<UserDeclaration>
  readonly quotas: QuotaDeclarations
  readonly schedules: Declared<ScheduleDeclaration>
}

/** It warns of each entry that it leaves out. Most have outlived the topic or the user that they refer to. */
export async function onlyReproducible<T extends Sections>(
  { admin, where }: Survey,
  sections: T,
  warn: (warning: string) => void
): Promise<T> {
  const leaveOut = (path: Path, reason: string): void => warn(`${pathText(path)} is left out: ${reason}`)
  const sift = async <Entry extends object>(
    path: Path,
    entries: Declared<Entry> | undefined,
    obstacleOf: (name: string, entry: Entry) => Promise<string | undefined> | string | undefined
  ): Promise<Declared<Entry>> => {
    const kept: [string, Entry][] = []
    for (const [name, entry] of described(entries)) {
      const obstacle = await obstacleOf(name, entry)
      if (obstacle === undefined) kept.push([name, entry])
      else leaveOut([...path, name], obstacle)
    }
    return Object.fromEntries(kept)
  }
  const ofTopic = async (topic: string | undefined): Promise<string | undefined> => {
    if (topic === undefined || Object.hasOwn(sections.topics, topic)) return undefined
    const route = await unlessNotFound(admin.topics.wholeRoute(topic, where))
    return route === undefined ? `its topic ${topic} does not exist` : undefined
  }
  const allUsers = new Map(described(sections.users))
  const ofUser = (name: string): string | undefined => {
    if (!allUsers.has(name)) return 'its user does not exist'
    return allUsers.get(name)!.userType === 'Super' ? 'a super user has no quota' : undefined
  }
  const users = [...allUsers].map(([name, user]) => {
    for (const { resource } of user.policies?.filter(each => !isStorableResource(each.resource)) ?? [])
      warn(`the policy of user ${name} for ${resource} is left out: no topic, group or cluster can have that name`)
    const policies = user.policies?.filter(each => isStorableResource(each.resource))
    return [name, withoutDefaults({ ...user, policies }, { policies: [] })] as const
  })
  const ofUsers = await sift(['quotas', 'users'], sections.quotas.users, ofUser)
  return {
    ...sections,
    groups: await sift(['groups'], sections.groups, (_name, { liteParent }) => ofTopic(liteParent)),
    users: Object.fromEntries(users),
    quotas: withoutDefaults({ ...sections.quotas, users: ofUsers }, { users: {} }),
    schedules: await sift(['schedules'], sections.schedules, (_name, { message }) => ofTopic(message.topic))
  }
}

/** A description declares nothing as absent. */
function described<Entry extends object>(entries: Declared<Entry> = {}): [string, Entry][] {
  return Object.entries(entries) as [string, Entry][]
}
