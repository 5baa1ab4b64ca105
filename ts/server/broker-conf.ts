import type { ConfigValue } from './options.js'

/** Settings as lines of a broker.conf; those that are undefined are left out. */
export function brokerConf(config: Readonly<Record<string, ConfigValue | undefined>>): string {
  const given = Object.entries(config).filter(([, value]) => value !== undefined)
  // Starts with two newlines: a last line that ends with a backslash would continue on the next.
  return `\n\n${given.map(([key, value]) => `${key}=${escape(String(value))}\n`).join('')}`
}

/** A value in Java's properties syntax: backslashes, as in Windows paths, would be taken for escapes. */
function escape(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('\r', '\\r')
}
