/** Reads the passwords of a declaration. No error contains one, or a name that may be one by mistake. */
import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { unreadable } from '../../errors.js'
import { type Path, mistake } from './paths.js'
import { fieldsAt } from './shape.js'

const MAX_FILE_BYTES = 4_096
export const SECRET_FORMS = 'write { env: NAME } or { file: path }'

/** The key of an internal option of `apply`, by which a command passes its own environment. */
export const SECRETS_ENV = Symbol('the environment of secrets')

/** Where the files and variables that a declaration names are looked up. */
export interface SecretScope {
  readonly directory: string
  readonly env: Readonly<Record<string, string | undefined>>
}

/** @throws InvalidArgumentError if it is empty or cannot be read */
export function readSecret(path: Path, given: unknown, scope: SecretScope): string {
  if (typeof given === 'string' && given !== '') return given
  const keys = typeof given === 'object' && given !== null ? Object.keys(given).join() : ''
  if (keys !== 'env' && keys !== 'file') throw mistake(path, `it names no secret; ${SECRET_FORMS}`)
  const { env, file } = fieldsAt(path, given, { env: 'text', file: 'text' }) as { env?: string; file: string }
  if (env === undefined) return readLine(path, resolve(scope.directory, file))
  const value = scope.env[env]
  if (typeof value === 'string' && value !== '') return value
  const shown = /^[A-Z][A-Z\d_]{0,63}$/.test(env) ? env : 'that it names'
  throw mistake(path, `the environment variable ${shown} is ${value === '' ? 'empty' : 'not set'}`)
}

function readLine(path: Path, file: string): string {
  let bytes: Buffer | undefined
  try {
    if (statSync(file).size <= MAX_FILE_BYTES) bytes = readFileSync(file)
  } catch (error) {
    throw mistake(path, `cannot read its file: ${unreadable(file, error)}`)
  }
  // Editors add a byte-order mark and a line break.
  const line = /^\ufeff?([^\0\r\n\ufeff\ufffd]+)[\r\n]*$/.exec(bytes?.toString() ?? '')?.[1]
  if (line !== undefined) return line
  throw mistake(path, `its file must have one line of UTF-8 with the password, in at most ${MAX_FILE_BYTES} bytes`)
}
