import { InvalidArgumentError, quoted } from '../../errors.js'
import { suggestion } from '../../options.js'

/** Settings as servers print them: `key=value` lines (`common/MixAll.java#properties2String`, which escapes nothing). */
export function parseProperties(text: string): Record<string, string> {
  const lines = text.split('\n').filter(line => /^[^#\s=][^=]*=/.test(line))
  return Object.fromEntries(
    lines.map(line => [line.slice(0, line.indexOf('=')).trim(), line.slice(line.indexOf('=') + 1)])
  )
}

/** A setting's value for output. Apache's brokers return their whole broker.conf, passwords included. */
export function printableSetting(name: string, value: string): string {
  return value !== '' && /password|secret|credentials|^initAuthenticationUser$/i.test(name) ? '(hidden)' : value
}

/** @throws InvalidArgumentError for a name or value that a `broker.conf` cannot represent */
export function checkSettings(settings: Readonly<Record<string, string>>): void {
  const entries = Object.entries(settings)
  if (entries.length === 0) throw new InvalidArgumentError('no settings were given')
  for (const [key, value] of entries) {
    if (!/^[\w.]+$/.test(key)) throw new InvalidArgumentError(`${quoted(key)} is not a valid setting name`)
    if (typeof value !== 'string' || /[\r\n]/.test(value)) {
      throw new InvalidArgumentError(`the value of ${key} must be a single-line string, not ${quoted(value)}`)
    }
  }
}

/** Encodes settings for a request. @throws as {@link checkSettings} */
function formatProperties(settings: Readonly<Record<string, string>>): string {
  checkSettings(settings)
  // Servers read it with java.util.Properties.
  return Object.entries(settings)
    .map(([key, value]) => `${key}=${value.replaceAll('\\', '\\\\')}\n`)
    .join('')
}

/** What a broker lists for the settings that an empty value unsets. */
const LISTED_WHEN_UNSET: Readonly<Record<string, string>> = { fileReservedTime: '72', cleanFileForciblyEnable: 'true' }

/**
 * Changes settings and verifies the change, because Apache's servers silently ignore unknown names and invalid values.
 *
 * @param read returns the current settings
 * @param write sends the encoded changes
 * @throws InvalidArgumentError for an unknown name, before anything is changed, and for a value that the server ignored
 */
export async function changeSettings(
  who: string,
  changes: Readonly<Record<string, string>>,
  read: () => Promise<Readonly<Record<string, string>>>,
  write: (text: string) => Promise<unknown>
): Promise<void> {
  const text = formatProperties(changes)
  const before = await read()
  const unknown = Object.keys(changes).find(name => before[name] === undefined)
  if (unknown !== undefined) {
    throw new InvalidArgumentError(`${who} has no setting ${unknown}${suggestion(unknown, Object.keys(before))}`)
  }
  await write(text)
  const after = await read()
  const kept = Object.entries(changes).filter(([name, value]) => {
    const wanted = value === '' ? (LISTED_WHEN_UNSET[name] ?? value) : value
    return after[name] !== wanted && after[name] === before[name]
  })
  if (kept.length === 0) return
  const values = kept.map(
    ([name, value]) => `${name}=${printableSetting(name, after[name]!)}, not ${quoted(printableSetting(name, value))}`
  )
  throw new InvalidArgumentError(`${who} still has ${values.join('; ')}`)
}
