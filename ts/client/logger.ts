import type { Logger } from '../diagnostics.js'
import { ConfigError } from '../errors.js'
import { isError } from '../realm.js'

const LEVELS = ['debug', 'info', 'warn', 'error'] as const

type Level = (typeof LEVELS)[number]
type WinstonLogger = Record<Level, (entry: object) => void>

/** @throws ConfigError if a method is missing */
export function parseLogger(key: string, given: Logger): Logger {
  const missing = LEVELS.filter(level => typeof given?.[level] !== 'function')
  if (missing.length > 0) throw new ConfigError(`option ${key} must have the methods ${missing.join(', ')}`)
  return isWinston(given) ? adaptWinston(given) : given
}

function isWinston(logger: object): logger is WinstonLogger {
  return 'transports' in logger && 'log' in logger
}

/**
 * winston would print `[object Object]` for pino's arguments. It gets one object, because with a separate message it drops
 * the fields whenever the text looks like a format string, as `%RETRY%orders` does.
 */
function adaptWinston(logger: WinstonLogger): Logger {
  const method = (level: Level) => (fields: object, message: string) =>
    logger[level]({ ...withPlainError(fields), message })
  return { debug: method('debug'), info: method('info'), warn: method('warn'), error: method('error') }
}

/** winston's JSON format drops an error's message and stack, which are not enumerable. */
function withPlainError(fields: object): object {
  if (!('err' in fields) || !isError(fields.err)) return fields
  const { name, message, stack, code, cause } = fields.err as Error & { code?: unknown }
  return { ...fields, err: { name, message, code, stack, cause: isError(cause) ? cause.message : undefined } }
}
