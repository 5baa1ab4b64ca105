import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdtemp, open, readFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { inspect } from 'node:util'
import { SECURITY } from '../data-directory/files.js'
import { DEFAULT_DATA_DIR, locateStore } from '../data-directory/locate.js'
import { readRecord } from '../data-directory/record.js'
import { makePrivateDirectory } from '../durable-files.js'
import { localAddress } from '../message/local-address.js'
import { createSelfSigned, readBrokerConf } from '../native.js'
import { renameFile } from '../rename.js'
import { brokerConf } from '../server/broker-conf.js'
import type { ServerOptions } from '../server/options.js'
import type { ServerCredentials } from '../server/security-options.js'
import { type VariablesScript, variablesScripts } from './shell.js'
import type { Terminal } from './terminal.js'

/** Clients pin the certificate and ask for this name, so it stays valid when the broker's address changes. */
const SERVER_NAME = 'localhost'

const CERTIFICATE_SETTING = 'tls.server.certPath'

const CREDENTIALS = 'credentials.json'

/** The content of that file. */
interface Secrets {
  readonly admin: ServerCredentials
  readonly nameServer: ServerCredentials
}

/** `broker --secure`: generated credentials and a certificate in `<data>/security`. */
export class SecureSetup {
  readonly #directory: string
  readonly #secrets: Secrets
  /** Whether this start has generated the administrator. */
  readonly #isNew: boolean
  /** The generated certificate; `undefined` if the operator has configured another one. */
  readonly #certificate: string | undefined

  private constructor(directory: string, secrets: Secrets, isNew: boolean, hasOwnCertificate: boolean) {
    this.#directory = directory
    this.#secrets = secrets
    this.#isNew = isNew
    this.#certificate = hasOwnCertificate ? undefined : join(directory, 'server.pem')
  }

  /**
   * Loads the set-up of the data directory, after creating it if `isRequested`. An existing one applies without the flag too:
   * forgetting it must not open the broker.
   */
  static async open(options: ServerOptions, isRequested: boolean): Promise<SecureSetup | undefined> {
    const { root } = locateStore(options, DEFAULT_DATA_DIR)
    const directory = resolve(root, SECURITY)
    const hasStarted = existsSync(join(directory, 'client.env'))
    const isNew = !hasStarted && !existsSync(join(directory, CREDENTIALS))
    const { madeBy, inherits = {} } = readRecord(root) ?? {}
    const isOpenOnPurpose = options.allowUnsecured === true && inherits[CERTIFICATE_SETTING] !== undefined
    if ((isNew || isOpenOnPurpose) && !isRequested) return undefined
    if (isNew) await create(directory, advertisedHosts(options))
    const { cert, key, configFile } = options.tls ?? {}
    const inherited = inherits[CERTIFICATE_SETTING]
    const hasOwnCertificate =
      readBrokerConf(options.configText ?? '').hasTlsFiles ||
      (cert ?? key ?? configFile) !== undefined ||
      (inherited !== undefined && resolve(root, inherited) !== join(directory, 'server.pem'))
    const secrets = await readSecrets(join(directory, CREDENTIALS))
    // The flag promises a client.env that works, but the original's administrator may have changed since its set-up.
    const mayBeOutdated = isRequested && madeBy === 'restore' && !isNew && !hasStarted
    if (mayBeOutdated && !(await isAdministrator(directory, secrets.admin)))
      return new SecureSetup(directory, await replaceAdministrator(directory, secrets), true, hasOwnCertificate)
    return new SecureSetup(directory, secrets, isNew, hasOwnCertificate)
  }

  /** The generated super user. */
  get admin(): ServerCredentials {
    return this.#secrets.admin
  }

  /** These options with TLS enforced and credentials required. */
  apply(options: ServerOptions): ServerOptions {
    const generated = this.#certificate && { cert: this.#certificate, key: join(this.#directory, 'server.key') }
    // Only at first: an administrator that was deleted later must not return.
    const needsAdmin = this.#isNew || !existsSync(usersFile(this.#directory))
    const { configText = '', nameServers = readBrokerConf(configText).namesrvAddrs } = options
    // External name servers do not know the generated credentials.
    const defaults = nameServers.length > 0 ? '' : `namesrvCredentials=${JSON.stringify(this.#secrets.nameServer)}\n`
    return {
      ...options,
      configText: defaults + configText,
      tls: { ...options.tls, mode: options.tls?.mode ?? 'enforcing', ...generated },
      auth: { ...options.auth, ...(needsAdmin && { admin: this.admin }) }
    }
  }

  /** Writes the variables that the other commands read, for a shell to source. */
  async writeClientScripts(nameServer: string): Promise<void> {
    for (const { path, text } of this.#clientScripts(nameServer)) await writePrivate(path, text)
  }

  #clientScripts(nameServer: string): VariablesScript[] {
    return variablesScripts(this.#directory, {
      NAMESRV_ADDR: nameServer,
      ROCKETMQ_ACCESS_KEY: this.admin.accessKey,
      ROCKETMQ_SECRET_KEY: this.admin.secretKey,
      ROCKETMQ_TLS: 'true',
      ...(this.#certificate && { ROCKETMQ_TLS_CA: this.#certificate, ROCKETMQ_TLS_SERVER_NAME: SERVER_NAME })
    })
  }

  /** Continues the startup banner. The password is shown once, and only on a terminal: other output ends up in logs. */
  printClientOptions(terminal: Terminal, nameServer: string): void {
    const { accessKey, secretKey } = this.admin
    const password = this.#isNew && terminal.stdout.isTTY ? `'${secretKey}'` : 'process.env.ROCKETMQ_SECRET_KEY'
    const tls = this.#certificate ? `{ ca: ${inspect(this.#certificate)}, servername: '${SERVER_NAME}' }` : 'true'
    terminal.print(`                credentials: { accessKey: '${accessKey}', secretKey: ${password} },`)
    terminal.print(`                tls: ${tls}`)
    const scripts = this.#clientScripts(nameServer)
    for (const [index, { shell, command }] of scripts.entries()) {
      if (scripts.length === 1) terminal.print(`  try           ${command}  # sets ROCKETMQ_SECRET_KEY and more`)
      else terminal.print(`  ${(index === 0 ? 'try' : '').padEnd(14)}${`${shell}:`.padEnd(12)}${command}`)
    }
    terminal.print('                npx rocketmq-native send -t TopicTest hello')
  }
}

/** The hosts that clients get in routes, and in the banner. */
function advertisedHosts({ configText = '', host, advertise, outsideAddress }: ServerOptions): string[] {
  const conf = readBrokerConf(configText + brokerConf({ bindAddress: host, brokerIP1: advertise, outsideAddress }))
  const listensOnAll = ['0.0.0.0', '::'].includes(conf.bindAddress)
  const hosts = [conf.advertisedHost, conf.outsideHost, listensOnAll ? localAddress() : conf.bindAddress]
  return hosts.filter(each => each !== undefined)
}

/** The directory appears with all of its files or not at all. */
async function create(directory: string, hosts: readonly string[]): Promise<void> {
  const secrets: Secrets = { admin: await newAdministrator(directory), nameServer: randomCredentials('broker') }
  const { certificate, key } = createSelfSigned([...new Set([SERVER_NAME, '127.0.0.1', '::1', ...hosts])])
  await makePrivateDirectory(dirname(directory))
  const temporary = await mkdtemp(`${directory}-`)
  await writePrivate(join(temporary, 'server.pem'), certificate)
  await writePrivate(join(temporary, 'server.key'), key)
  await writeSecrets(join(temporary, CREDENTIALS), secrets)
  await renameFile(temporary, directory)
}

/** Keeps the certificate and the name server's credentials. */
async function replaceAdministrator(directory: string, before: Secrets): Promise<Secrets> {
  const secrets = { ...before, admin: await newAdministrator(directory) }
  const path = join(directory, CREDENTIALS)
  await writeSecrets(`${path}.tmp`, secrets)
  await renameFile(`${path}.tmp`, path)
  return secrets
}

/** It has a name that is free, because a user that exists keeps its password, and a deleted one stays deleted. */
async function newAdministrator(directory: string): Promise<ServerCredentials> {
  const users = await readUsers(directory)
  let name = 'admin'
  for (let number = 2; users.includes(`"${name}"`); number++) name = `admin${number}`
  return randomCredentials(name)
}

async function isAdministrator(directory: string, { accessKey, secretKey }: ServerCredentials): Promise<boolean> {
  const text = await readUsers(directory)
  try {
    const { users } = JSON.parse(text) as { users: Record<string, unknown>[] }
    const { password, userType, userStatus } = users.find(({ username }) => username === accessKey) ?? {}
    return password === secretKey && userType === 'Super' && userStatus === 'enable'
  } catch {
    // Without the file the start creates this user. It reports a damaged one, and without quoting a password.
    return true
  }
}

function usersFile(directory: string): string {
  return join(directory, '..', 'config', 'users.json')
}

async function readUsers(directory: string): Promise<string> {
  return existsSync(usersFile(directory)) ? await readFile(usersFile(directory), 'utf8') : ''
}

function writeSecrets(path: string, secrets: Secrets): Promise<void> {
  return writePrivate(path, `${JSON.stringify(secrets, undefined, 2)}\n`)
}

function randomCredentials(accessKey: string): ServerCredentials {
  return { accessKey, secretKey: randomBytes(16).toString('hex') }
}

async function readSecrets(file: string): Promise<Secrets> {
  const text = await readFile(file, 'utf8')
  try {
    const secrets = JSON.parse(text) as Secrets
    if ([secrets.admin, secrets.nameServer].every(({ accessKey, secretKey }) => accessKey && secretKey)) return secrets
  } catch {
    // The parser's message would quote the file.
  }
  throw new Error(`cannot use ${file}: it must be JSON with admin and nameServer, each with accessKey and secretKey`)
}

async function writePrivate(path: string, text: string): Promise<void> {
  const file = await open(path, 'w', 0o600)
  try {
    await file.writeFile(text)
    await file.sync()
  } finally {
    await file.close()
  }
}
