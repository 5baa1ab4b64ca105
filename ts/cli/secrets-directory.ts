/** A directory with generated credentials and a certificate: `<data>/security`, or the output of `secrets`. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { makePrivateDirectory, writePrivateFile } from '../durable-files.js'
import { unreadable } from '../errors.js'
import { createSelfSigned } from '../native.js'
import { renameFile } from '../rename.js'
import type { NodeCredentials, ServerCredentials } from '../server/security-options.js'
import { type VariablesScript, variablesScripts } from './shell.js'

/** Clients pin the certificate and ask for this name, so it stays valid for a new address, and for a later node. */
export const SERVER_NAME = 'localhost'

export const CREDENTIALS = 'credentials.json'
export const CERTIFICATE = 'server.pem'
export const KEY = 'server.key'

/** The content of {@link CREDENTIALS}. */
export interface Secrets {
  readonly admin: ServerCredentials
  readonly nameServer: NodeCredentials
}

/** The texts of files, by their names. */
type Files = Readonly<Record<string, string>>

/** A user with a new password. */
export function randomCredentials(accessKey: string): ServerCredentials {
  return { accessKey, secretKey: randomBytes(16).toString('hex') }
}

/** The files for these credentials, with a new certificate for `hosts` and for loopback. */
export function generateFiles(secrets: Secrets, hosts: readonly string[]): Files {
  const { certificate, key } = createSelfSigned([...new Set([SERVER_NAME, '127.0.0.1', '::1', ...hosts])])
  return { [CERTIFICATE]: certificate, [KEY]: key, ...credentialsFile(secrets) }
}

/** The file {@link CREDENTIALS} with this content. */
export function credentialsFile(secrets: Secrets): Files {
  return { [CREDENTIALS]: `${JSON.stringify(secrets, undefined, 2)}\n` }
}

/** The directory appears with all of its files or not at all. */
export async function createDirectory(directory: string, files: Files): Promise<void> {
  await makePrivateDirectory(dirname(directory))
  const temporary = await mkdtemp(`${directory}-`)
  try {
    for (const [name, text] of Object.entries(files)) await writePrivateFile(join(temporary, name), text)
    await renameFile(temporary, directory)
  } finally {
    await rm(temporary, { recursive: true, force: true })
  }
}

/** After a crash each file has its old or its new content. It skips unchanged files: the disk may be full. */
export async function replaceFiles(directory: string, files: Files): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name)
    if ((await readText(path)) === text) continue
    await writePrivateFile(`${path}.tmp`, text)
    await renameFile(`${path}.tmp`, path)
  }
}

/** @throws Error if a file cannot be read */
export async function readFiles(directory: string): Promise<Files> {
  const files: Record<string, string> = {}
  for (const name of [CERTIFICATE, KEY, CREDENTIALS]) files[name] = await readText(join(directory, name))
  return files
}

/** @throws Error if the file cannot be read, or is incomplete */
export async function readSecrets(directory: string): Promise<Secrets> {
  const file = join(directory, CREDENTIALS)
  const text = await readText(file)
  try {
    const secrets = JSON.parse(text) as Secrets
    if ([secrets.admin, secrets.nameServer].every(({ accessKey, secretKey }) => accessKey && secretKey)) return secrets
  } catch {
    // The parser's message would quote the file.
  }
  throw new Error(`cannot use ${file}: it must be JSON with admin and nameServer, each with accessKey and secretKey`)
}

async function readText(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (cause) {
    throw new Error(`cannot read the secrets: ${unreadable(file, cause)}`, { cause })
  }
}

/**
 * The scripts in `directory` that set the variables of the other commands.
 *
 * @param certificate the generated one; `undefined` if the servers have another
 */
export function clientScripts(
  directory: string,
  nameServer: string,
  admin: ServerCredentials,
  certificate: string | undefined
): VariablesScript[] {
  return variablesScripts(directory, {
    NAMESRV_ADDR: nameServer,
    ROCKETMQ_ACCESS_KEY: admin.accessKey,
    ROCKETMQ_SECRET_KEY: admin.secretKey,
    ROCKETMQ_TLS: 'true',
    ...(certificate && { ROCKETMQ_TLS_CA: certificate, ROCKETMQ_TLS_SERVER_NAME: SERVER_NAME })
  })
}
