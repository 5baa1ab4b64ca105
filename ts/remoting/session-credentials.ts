import { inspect } from 'node:util'
import { ConfigError } from '../errors.js'
import type { NativeCredentials } from '../native.js'
import { suggestion } from '../options.js'

/** The fields of {@link SessionCredentials}. */
export interface SessionCredentialsInit {
  /** The user name, called the access key in ACL 1.0. */
  readonly accessKey: string
  /** The user's password. It signs requests and is never sent. */
  readonly secretKey: string
  /** The token of temporary credentials. It is sent with each request and covered by the signature. @default none */
  readonly securityToken?: string | undefined
}

/** Exposes the keys, for the addon only. */
export let revealCredentials: (credentials: SessionCredentials) => NativeCredentials
/** A number that changes with every `update()`. */
export let credentialsVersion: (credentials: SessionCredentials) => number

/**
 * Credentials for signing requests (`acl/common/SessionCredentials.java`). Clients can share one object, and `update()`
 * rotates the keys for all of them. Secrets are omitted from its inspected form and its JSON.
 */
export class SessionCredentials {
  #values: NativeCredentials
  #version = 0

  static {
    revealCredentials = credentials => credentials.#values
    credentialsVersion = credentials => credentials.#version
  }

  /** @throws ConfigError if a key is missing or is not a non-empty string */
  constructor(init: SessionCredentialsInit) {
    this.#values = checked(init)
  }

  /** The access key in use. */
  get accessKey(): string {
    return this.#values.accessKey
  }

  /**
   * Replaces the keys (`SessionCredentials.java#updateContent`). Earlier requests keep the old signature.
   *
   * @throws ConfigError if a key is invalid; the current keys are kept
   */
  update(init: SessionCredentialsInit): void {
    this.#values = checked(init)
    this.#version++
  }

  /** Whether both have the same keys and token. */
  equals(other: SessionCredentials): boolean {
    const { accessKey, secretKey, securityToken } = other.#values
    const mine = this.#values
    return mine.accessKey === accessKey && mine.secretKey === secretKey && mine.securityToken === securityToken
  }

  /** Omits the secrets. */
  toJSON(): { accessKey: string } {
    return { accessKey: this.accessKey }
  }

  /** Omits the secrets. */
  [inspect.custom](): string {
    return `SessionCredentials { accessKey: ${inspect(this.accessKey)} }`
  }
}

function isText(value: unknown): boolean {
  return typeof value === 'string' && value !== ''
}

/** These errors never include a value, which might be a misplaced secret. */
function checked(init: SessionCredentialsInit): NativeCredentials {
  const { accessKey, secretKey, securityToken } = init
  if (!isText(accessKey)) throw new ConfigError('credentials.accessKey must be a non-empty string')
  if (!isText(secretKey)) throw new ConfigError('credentials.secretKey must be a non-empty string')
  if (securityToken === undefined) return { accessKey, secretKey }
  if (!isText(securityToken)) throw new ConfigError('credentials.securityToken must be a non-empty string, or omitted')
  return { accessKey, secretKey, securityToken }
}

/**
 * Parses the `credentials` option.
 *
 * @throws ConfigError if the credentials are malformed
 */
export function parseCredentials(key: string, given: SessionCredentials | SessionCredentialsInit): SessionCredentials {
  if (given instanceof SessionCredentials) return given
  if (typeof given !== 'object' || given === null) {
    throw new ConfigError(`option ${key} must be an object with accessKey and secretKey`)
  }
  const names = ['accessKey', 'secretKey', 'securityToken']
  for (const name of Object.keys(given)) {
    if (!names.includes(name)) {
      const what = `option ${key} has accessKey, secretKey and securityToken, but no ${name}`
      throw new ConfigError(what + suggestion(name, names))
    }
  }
  return new SessionCredentials(given)
}
