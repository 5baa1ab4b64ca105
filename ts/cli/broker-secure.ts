import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { inspect, isDeepStrictEqual } from 'node:util'
import { SECURITY } from '../data-directory/files.js'
import { DEFAULT_DATA_DIR, locateStore } from '../data-directory/locate.js'
import { readRecord } from '../data-directory/record.js'
import { writePrivateFile } from '../durable-files.js'
import { localAddress } from '../message/local-address.js'
import { readBrokerConf, readSetting } from '../native.js'
import { pathOf } from '../paths.js'
import { brokerConf } from '../server/broker-conf.js'
import type { ServerOptions } from '../server/options.js'
import type { ServerCredentials } from '../server/security-options.js'
import {
  CERTIFICATE,
  CREDENTIALS,
  KEY,
  SERVER_NAME,
  type Secrets,
  clientScripts,
  createDirectory,
  credentialsFile,
  generateFiles,
  randomCredentials,
  readFiles,
  readSecrets,
  replaceFiles
} from './secrets-directory.js'
import type { VariablesScript } from './shell.js'
import type { Terminal } from './terminal.js'

const CERTIFICATE_SETTING = 'tls.server.certPath'

/** The flags of `broker` that ask for a set-up. */
interface SecureFlags {
  readonly secure?: true
  readonly secrets?: string
}

/** `broker --secure` and `--secrets`: generated credentials and a certificate in `<data>/security`. */
export class SecureSetup {
  readonly #directory: string
  readonly #secrets: Secrets
  /** Whether this start is the first with this administrator. */
  readonly #isNew: boolean
  /** The generated certificate; `undefined` if the operator has configured another one. */
  readonly #certificate: string | undefined

  private constructor(directory: string, secrets: Secrets, isNew: boolean, hasOwnCertificate: boolean) {
    this.#directory = directory
    this.#secrets = secrets
    this.#isNew = isNew
    this.#certificate = hasOwnCertificate ? undefined : join(directory, CERTIFICATE)
  }

  /**
   * Loads the set-up of the data directory, after creating or copying it if a flag asks for that. An existing one
   * applies without a flag too: forgetting it must not open the broker.
   */
  static async open(options: ServerOptions, flags: SecureFlags): Promise<SecureSetup | undefined> {
    const isRequested = (flags.secure ?? flags.secrets) !== undefined
    const dataDir = options.dataDir === undefined ? undefined : pathOf('dataDir', options.dataDir)
    const { root } = locateStore({ ...options, dataDir }, DEFAULT_DATA_DIR)
    const directory = resolve(root, SECURITY)
    const hasStarted = existsSync(join(directory, 'client.env'))
    const isNew = !hasStarted && !existsSync(join(directory, CREDENTIALS))
    const { madeBy, inherits = {} } = readRecord(root) ?? {}
    const isOpenOnPurpose = options.allowUnsecured === true && inherits[CERTIFICATE_SETTING] !== undefined
    if ((isNew || isOpenOnPurpose) && !isRequested) return undefined
    if (flags.secrets !== undefined) await copy(resolve(flags.secrets), directory, isNew)
    else if (isNew) await create(directory, options)
    const { cert, key, configFile } = options.tls ?? {}
    const inherited = inherits[CERTIFICATE_SETTING]
    const hasOwnCertificate =
      readBrokerConf(options.configText ?? '').hasTlsFiles ||
      (cert ?? key ?? configFile) !== undefined ||
      (inherited !== undefined && resolve(root, inherited) !== join(directory, CERTIFICATE))
    const secrets = await readSecrets(directory)
    // The flag promises a client.env that works, but the original's administrator may have changed since its set-up.
    // Nodes of a cluster would each create another one.
    const mayBeOutdated =
      isRequested &&
      flags.secrets === undefined &&
      !isInCluster(options) &&
      madeBy === 'restore' &&
      !isNew &&
      !hasStarted
    if (mayBeOutdated && !(await isAdministrator(directory, secrets.admin)))
      return new SecureSetup(directory, await replaceAdministrator(directory, secrets), true, hasOwnCertificate)
    return new SecureSetup(directory, secrets, isNew, hasOwnCertificate)
  }

  /** The generated super user. */
  get admin(): ServerCredentials {
    return this.#secrets.admin
  }

  /** The client option that verifies the generated certificate; `undefined` if the servers have another one. */
  get clientTls(): { ca: string; servername: string } | undefined {
    return this.#certificate === undefined ? undefined : { ca: this.#certificate, servername: SERVER_NAME }
  }

  /** These options with TLS enforced and credentials required. */
  apply(options: ServerOptions): ServerOptions {
    const generated = this.#certificate && { cert: this.#certificate, key: join(this.#directory, KEY) }
    // Only at first: an administrator that was deleted later must not return.
    const needsAdmin = this.#isNew || !existsSync(usersFile(this.#directory))
    const secured = {
      ...options,
      tls: { ...options.tls, mode: options.tls?.mode ?? 'enforcing', ...generated },
      auth: { ...options.auth, ...(needsAdmin && { admin: this.admin }) }
    }
    if (isInCluster(options)) return this.#asNode(secured)
    const { configText = '', nameServers = readBrokerConf(configText).namesrvAddrs } = options
    // External name servers do not know the generated credentials.
    if (nameServers.length > 0) return secured
    const defaults = brokerConf({ namesrvCredentials: JSON.stringify(this.#secrets.nameServer) })
    return { ...secured, configText: defaults + configText }
  }

  /** Adds what the nodes need to trust each other. */
  #asNode(options: ServerOptions): ServerOptions {
    const { configText = '', tls, auth, nameServerCredentials = this.#secrets.nameServer } = options
    // A cluster creates its administrator when it forms, which may be after a restart. It remembers a deleted one.
    const node = { ...options, nameServerCredentials, auth: { ...auth, admin: auth?.admin ?? this.admin } }
    const hasOwnCa = tls?.nameServerCa !== undefined || Boolean(readSetting(configText, 'tls.client.trustCertPath'))
    if (this.#certificate === undefined || hasOwnCa) return node
    // The nodes trust this one certificate, whose key they all have. So a name would prove nothing, and a later node's
    // is not in it.
    const defaults = brokerConf({ 'tls.client.verifyHostName': false })
    return { ...node, configText: defaults + configText, tls: { ...tls, nameServerCa: this.#certificate } }
  }

  /** Writes the variables that the other commands read, for a shell to source. */
  async writeClientScripts(nameServer: string): Promise<void> {
    for (const { path, text } of this.#clientScripts(nameServer)) await writePrivateFile(path, text)
  }

  #clientScripts(nameServer: string): VariablesScript[] {
    return clientScripts(this.#directory, nameServer, this.admin, this.#certificate)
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

function isInCluster(options: ServerOptions): boolean {
  return (options.peers ?? options.join) !== undefined
}

async function create(directory: string, options: ServerOptions): Promise<void> {
  if (isInCluster(options)) {
    throw new Error(
      'the nodes of a cluster share their secrets, so --secure cannot create them on each: run `rocketmq-native ' +
        'secrets` once, and give every node that directory with --secrets'
    )
  }
  const secrets = { admin: await newAdministrator(directory), nameServer: randomCredentials('broker') }
  await createDirectory(directory, generateFiles(secrets, advertisedHosts(options)))
}

/** With its own copy, a node stays secure without the flag, and its backups and a take-over have the secrets. */
async function copy(source: string, directory: string, isNew: boolean): Promise<void> {
  const [given, files] = [await readSecrets(source), await readFiles(source)]
  if (isNew) return createDirectory(directory, files)
  const own = await readSecrets(directory)
  // A rotation changes one of the two. The copy may have the only record of the administrator's password.
  if (!isDeepStrictEqual(own.admin, given.admin) && !isDeepStrictEqual(own.nameServer, given.nameServer)) {
    throw new Error(
      `${source} has other secrets than this node has had so far: give all nodes a copy of ${directory}, or remove ` +
        'that directory to change them'
    )
  }
  await replaceFiles(directory, files)
}

/** Keeps the certificate and the name server's credentials. */
async function replaceAdministrator(directory: string, before: Secrets): Promise<Secrets> {
  const secrets = { ...before, admin: await newAdministrator(directory) }
  await replaceFiles(directory, credentialsFile(secrets))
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
