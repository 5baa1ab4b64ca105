import type { Policy, UserSettings } from '../cluster-state/access.js'
import type { GroupLimitSettings } from '../groups/group-limit-settings.js'
import type { GroupTopicSettings } from '../groups/group-topic-settings.js'
import type { GroupSettings } from '../groups/group-settings.js'
import type { LiteGroupSettings } from '../groups/lite-group-settings.js'
import type { QuotaName, WhenFull } from '../cluster-state/quota-settings.js'
import type { AdminCallOptions } from '../requests/requests.js'
import type { CatchUp, ScheduleMessage, ScheduleTiming } from '../schedules/schedule-settings.js'
import type { TopicSettings } from '../topics/topic-settings.js'
import type { OutdatedBroker } from '../cluster-state/state-copies.js'

/** Declares that something must not exist. */
export interface Absent {
  readonly absent: true
}

/** Entries by name. `null` declares one without settings. */
export type Declared<Settings> = Readonly<Record<string, Settings | Absent | null>>

/** What should exist in a cluster. What it does not name stays as it is, and that holds for single settings too. */
export interface Declaration {
  readonly topics?: Declared<TopicDeclaration> | undefined
  readonly groups?: Declared<GroupDeclaration> | undefined
  readonly users?: Declared<UserDeclaration> | undefined
  readonly quotas?: QuotaDeclarations | undefined
  readonly schedules?: Declared<ScheduleDeclaration> | undefined
  readonly settings?: SettingDeclarations | undefined
}

/** Settings of all brokers, by their names in `broker.conf`. `null` lets each broker go back to its own value. */
export type SettingDeclarations = Readonly<Record<string, string | number | boolean | null>>

/** What a declaration without `settings` can change. */
export type EntryKind = 'topic' | 'group' | 'user' | 'policy' | 'quota' | 'schedule'

/** What any declaration can change. */
export type AnyKind = EntryKind | 'setting'

/**
 * A declaration of the type `any`, as `JSON.parse()` returns it. No other value has this property.
 *
 * @group Supporting types, not for direct use
 */
export interface UntypedDeclaration extends Declaration {
  readonly '~any': never
}

/**
 * The compiler cannot know whether such a declaration has `settings`, so its changes fit both kinds of result.
 *
 * @group Supporting types, not for direct use
 */
// oxlint-disable-next-line typescript/no-explicit-any -- no other type is both an EntryKind and possibly 'setting'
export type UntypedKind = any

/** A topic. */
export interface TopicDeclaration extends Omit<TopicSettings, 'attributes'> {
  /** Short for equal `readQueueNums` and `writeQueueNums`. */
  readonly queues?: number
  /** Such as `{ 'message.type': 'FIFO' }`. `null` removes one. */
  readonly attributes?: Readonly<Record<string, string | null>>
  /** The names of the brokers that must have it; of a node's replica groups, all or none. @default all masters of the cluster */
  readonly brokers?: readonly string[]
}

/** A consumer group. */
export interface GroupDeclaration extends GroupSettings, GroupLimitSettings, GroupTopicSettings, LiteGroupSettings {
  /** The names of the brokers that must have it; of a node's replica groups, all or none. @default all masters of the cluster */
  readonly brokers?: readonly string[]
}

/** The name of an environment variable, or the path of a file with one line of UTF-8 and at most 4 KiB. */
export type SecretSource = { readonly env: string } | { readonly file: string }

/** A user. */
export interface UserDeclaration extends Omit<UserSettings, 'password'> {
  /** Required for a new user. For an existing user, it is set only if it differs from the present password. */
  readonly password?: string | SecretSource
  /** They replace the user's policies for their resources. Those for other resources stay. */
  readonly policies?: readonly (PolicyDeclaration | (Absent & Pick<Policy, 'resource'>))[]
}

/** A policy of a user. */
export interface PolicyDeclaration extends Omit<Policy, 'decision'> {
  /** @default 'Allow' */
  readonly decision?: Policy['decision']
}

/** The quotas of a cluster. */
export interface QuotaDeclarations {
  /** For every user that has no limit of its own. */
  readonly defaultUser?: QuotaDeclaration | Absent | null | undefined
  readonly users?: Declared<QuotaDeclaration> | undefined
  readonly topics?: Declared<QuotaDeclaration> | undefined
}

/** The limits of a quota. `null` removes one, and `'unlimited'` exempts a user from the default's. */
export type QuotaDeclaration = { readonly [Name in QuotaName]?: number | 'unlimited' | null } & {
  readonly whenFull?: WhenFull
}

/** A schedule. It replaces the whole definition, so an omitted field has its default. Only `paused` stays as it is. */
export type ScheduleDeclaration = ScheduleTiming & {
  readonly message: Omit<ScheduleMessage, 'body'> & ({ readonly body: string } | { readonly bodyBase64: string })
  readonly catchUp?: CatchUp
  readonly waitFor?: string
  readonly paused?: boolean
}

/** One change of `Admin#apply`. */
export interface AppliedChange<Kind extends AnyKind = EntryKind> {
  readonly action: 'create' | 'update' | 'delete'
  readonly kind: Kind
  /** A policy is named like `Topic:Orders of user shop`, and a quota like `user shop`. */
  readonly name: string
  readonly settings: readonly ChangedSetting[]
  /** The masters that the change applies to. Absent if it applies to all masters of the cluster. */
  readonly brokers?: readonly string[]
  /** What is lost, such as `it drops 120 messages`. Such a change needs `allowDeletions`. */
  readonly loss?: string
  /**
   * How a change of a user, a policy or a topic's `perm` may let a user do more, such as `it allows Pub from anywhere`.
   * Absent if it cannot.
   */
  readonly widens?: string
  /** The brokers that lack a change of a user, policy, quota or setting so far. Absent if there is none. */
  readonly outdatedBrokers?: readonly OutdatedBroker[]
}

/** A setting before and after a change. A value is undefined where it is not set. For a password, both values are undefined. */
export interface ChangedSetting {
  readonly name: string
  readonly from: unknown
  readonly to: unknown
}

/** Options of `Admin#describe`. */
export interface DescribeOptions extends AdminCallOptions {
  /** @default the only cluster */
  readonly cluster?: string | undefined
  /**
   * Called for each entry that is left out because it could not be made again, such as a schedule for a deleted topic.
   * @default `process.emitWarning`
   */
  readonly onWarning?: ((warning: string) => void) | undefined
}

/** Options of `Admin#apply`. */
export interface ApplyOptions<Kind extends AnyKind = EntryKind> extends DescribeOptions {
  /** Returns the changes without making them, also those that need `allowDeletions` or `force`. @default false */
  readonly dryRun?: boolean | undefined
  /** Lets it delete what is declared absent, and make changes that drop stored messages. @default false */
  readonly allowDeletions?: boolean | undefined
  /** Lets it change a topic's queues while an orderly group is behind, which can reorder keys. @default false */
  readonly force?: boolean | undefined
  /** Where the relative paths of password files start. @default the working directory */
  readonly directory?: string | undefined
  /** Called after each change, so that those before a failure are known too. */
  readonly onChange?: ((change: AppliedChange<Kind>) => void) | undefined
  /**
   * Called before the first change for each `${NAME}`, which is not expanded, for each attribute that only the broker
   * can change, and for each topic with queues that are written but not read.
   * @default `process.emitWarning`
   */
  readonly onWarning?: ((warning: string) => void) | undefined
}
