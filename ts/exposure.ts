/** The one rule for all that listens: beyond loopback it needs users, unless its operator has opened it on purpose. */
import { ConfigError } from './errors.js'

/** Whether only this machine can reach a host, given with or without its port. */
export function isLoopback(address: string): boolean {
  return /^(?:(?:127(?:\.\d+){3}|localhost|\[::1\])(?::\d+)?|::1)$/.test(address)
}

/** A broker, name server, console or gateway that is about to start. */
export interface Listener {
  /** Such as `the console`. */
  readonly name: string
  readonly host: string
  /** Whether it refuses callers without a user. */
  readonly hasUsers: boolean
  readonly allowUnsecured: boolean
  /** How to give it users, such as `pass --secure`. */
  readonly remedy: string
}

/** Whether the rule applies to a listener, for one that has to find out first whether it has users. */
export function needsUsers({ host, allowUnsecured }: Pick<Listener, 'host' | 'allowUnsecured'>): boolean {
  return !allowUnsecured && !isLoopback(host)
}

/** @throws ConfigError if anybody on the network could use it, and nobody has asked for that */
export function checkClosed({ name, host, hasUsers, allowUnsecured, remedy }: Listener): void {
  if (hasUsers || !needsUsers({ host, allowUnsecured })) return
  throw new ConfigError(
    `${name} would listen on ${host} without users, so anybody on the network could use it; ${remedy}, or pass ` +
      '--allow-unsecured (the option allowUnsecured) to leave it open'
  )
}
