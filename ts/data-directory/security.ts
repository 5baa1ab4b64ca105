/** The security settings that a data directory records, and that a backup or a take-over passes on. */

/**
 * By their keys in a broker.conf, as `protective_settings` in `config/portable.rs` chooses them. Each one restricts, so
 * a merge is at least as strict as its parts. None is a secret, and a file inside the directory has a relative path.
 */
export type SecuritySettings = Readonly<Record<string, string>>

/** What 0.6.0 has recorded in their place. */
export interface Protection {
  readonly users: boolean
  readonly permissions?: boolean
  readonly tls: boolean
}

/** The settings that a record of 0.6.0 stands for. */
export function asSettings(protection: Protection | undefined): SecuritySettings {
  return {
    ...(protection?.users && { authenticationEnabled: 'true' }),
    ...(protection?.permissions && { authorizationEnabled: 'true' }),
    ...(protection?.tls && { 'tls.server.mode': 'enforcing' })
  }
}

/** What 0.6.0 understands of these settings. */
export function asProtection(settings: SecuritySettings): Protection {
  return {
    users: 'authenticationEnabled' in settings,
    permissions: 'authorizationEnabled' in settings,
    tls: 'tls.server.mode' in settings
  }
}

/** For what was read from a file. */
export function isProtection(value: unknown): value is Protection {
  const { users, permissions = false, tls } = { ...(value as Partial<Protection>) }
  return [users, permissions, tls].every(each => typeof each === 'boolean')
}

/** For what was read from a file. */
export function isSettings(value: unknown): value is SecuritySettings {
  return typeof value === 'object' && value !== null && Object.values(value).every(each => typeof each === 'string')
}
