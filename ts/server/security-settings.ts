import type { SecuritySettings } from '../data-directory/security.js'
import { readSecurity } from '../native.js'
import { serverError } from './server-error.js'

/**
 * What protects a broker with the settings `conf`.
 *
 * @throws ServerError if a setting is invalid, or the `tls.properties` cannot be read
 */
export function securityOf(conf: string): SecuritySettings {
  try {
    return readSecurity(conf)
  } catch (error) {
    throw serverError(error)
  }
}
