/** Reads the options that name a file or a directory. */
import { fileURLToPath } from 'node:url'
import { ConfigError, quoted } from './errors.js'

/** `node:fs` takes a text of these forms for a relative path, and would create a directory named `~` or `file:`. */
const HOME = /^~(?:[\\/]|$)/
const URL_TEXT = /^[a-z][a-z\d+.-]+:\/\//i

/**
 * The path of a `file:` URL, as in `node:fs`. Any other value is returned for the caller to check.
 *
 * @throws ConfigError for another URL, the text of a URL, or a path that only a shell would expand
 */
export function pathOf(key: string, given: string | URL): string {
  if (isUrl(given)) return localPathOf(key, given)
  if (typeof given !== 'string') return given
  if (URL_TEXT.test(given)) throw notLocal(key, given)
  if (!HOME.test(given)) return given
  throw new ConfigError(
    `option ${key} begins with ~, which only a shell expands: write the whole path, or ./~ for a directory of that name`
  )
}

/** The tag also identifies a URL of another realm. */
function isUrl(given: unknown): given is URL {
  return Object.prototype.toString.call(given) === '[object URL]'
}

function localPathOf(key: string, { href }: URL): string {
  try {
    return fileURLToPath(href)
  } catch {
    // The error of Node.js has the whole URL, which may contain a password.
    throw notLocal(key, href)
  }
}

function notLocal(key: string, url: string): ConfigError {
  return new ConfigError(`option ${key} must be a local path or a URL object of one, not ${quoted(url)}`)
}
