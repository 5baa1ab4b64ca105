import { CLIENT_OPTIONS } from '../client/client-config.js'
import type { OptionsInput } from '../options.js'
import { timeMs } from '../options.js'

/** Options that differ from those of other clients. */
const OWN_OPTIONS = {
  /** The request timeout in milliseconds. @default 5000 */
  mqClientApiTimeout: timeMs(5_000, 1)
}

const { namespace: _namespace, ...others } = CLIENT_OPTIONS

/**
 * The options of `Admin`: the common client options except `namespace`. An admin client uses full names, including the namespace
 * prefix.
 */
export const ADMIN_OPTIONS: Omit<typeof CLIENT_OPTIONS, 'namespace' | keyof typeof OWN_OPTIONS> & typeof OWN_OPTIONS = {
  ...others,
  ...OWN_OPTIONS
}

/** The options of `new Admin()`. */
export type AdminOptions = OptionsInput<typeof ADMIN_OPTIONS>
