import { ConfigError } from '../errors.js'
import { RemotingClient } from '../remoting/remoting-client.js'
import type { ClientConfig } from './client-config.js'
import { buildClientId, nameServerSource } from './client-config.js'
import { ClientInstance } from './client-instance.js'
import type { NameServerSource } from './name-server-source.js'
import type { Remoting } from './remoting.js'

/** A loop over `follow()` has a request for each queue, and one that has ended leaves them held for some seconds. */
const MAX_FOLLOWER_REQUESTS = 1_000_000
/** The plain options that an instance takes from its first member, and that concern `follow()`. */
const FOLLOWER_OPTIONS = [
  'tunnel',
  'wireCompression',
  'serializeType',
  'namespaceV2',
  'mqClientApiTimeout',
  'pollNameServerInterval'
] as const

type CreateRemoting = (config: ClientConfig, maxPendingRequests?: number) => Remoting

/** The client instances of a process, one for each client id (`impl/MQClientManager.java`). */
export class ClientRegistry {
  readonly #instances = new Map<string, ClientInstance>()
  readonly #createRemoting: CreateRemoting

  /** @param createRemoting creates the connections of a new instance */
  constructor(createRemoting: CreateRemoting) {
    this.#createRemoting = createRemoting
  }

  /** How many instances there are. */
  get size(): number {
    return this.#instances.size
  }

  /**
   * The instance for these options.
   *
   * @param ownInstance whether the instance name `DEFAULT` is replaced with a unique name
   * @throws ConfigError if the existing instance has a different name server source, TLS settings or credentials
   */
  getOrCreate(config: ClientConfig, ownInstance: boolean): ClientInstance {
    const clientId = buildClientId(config, ownInstance)
    const source = nameServerSource(config)
    const existing = this.#instances.get(clientId)
    if (existing !== undefined) {
      const { source: known } = existing.nameServerApi.nameServers
      if (known.identity !== source.identity) {
        throw new ConfigError(
          `client id ${clientId} is in use with name servers from ${describeSource(known)}, not from ${describeSource(source)}; ` +
            'use another instanceName'
        )
      }
      checkSame(clientId, 'tls', existing.config.tls, config.tls)
      checkSame(clientId, 'credentials', existing.config.credentials, config.credentials)
      for (const option of ['tunnel', 'wireCompression'] as const) {
        if (existing.config[option] === config[option]) continue
        throw new ConfigError(
          `client id ${clientId} is in use with ${option}: ${existing.config[option]}; use another instanceName`
        )
      }
      return existing
    }
    return this.#create(clientId, config, source)
  }

  /**
   * The instance that loops over `follow()` with these options share. No other client joins it, whatever its
   * `instanceName`, so their held reads never count against the requests of a producer or consumer.
   */
  forFollowers(given: ClientConfig): ClientInstance {
    const source = nameServerSource(given)
    for (const known of this.#instances.values()) {
      if (known.followers !== undefined && connectsAlike(known, given, source)) return known
    }
    const config = { ...given, instanceName: 'DEFAULT' }
    return this.#create(buildClientId(config, true), config, source, MAX_FOLLOWER_REQUESTS)
  }

  #create(clientId: string, config: ClientConfig, source: NameServerSource, maxRequests?: number): ClientInstance {
    const instance: ClientInstance = new ClientInstance(
      clientId,
      config,
      source,
      () => this.#createRemoting(config, maxRequests),
      () => {
        // After a failed start, another instance may already have replaced it.
        if (this.#instances.get(clientId) === instance) this.#instances.delete(clientId)
      }
    )
    this.#instances.set(clientId, instance)
    return instance
  }
}

function connectsAlike(
  { config, nameServerApi }: ClientInstance,
  wanted: ClientConfig,
  source: NameServerSource
): boolean {
  return (
    nameServerApi.nameServers.source.identity === source.identity &&
    FOLLOWER_OPTIONS.every(name => config[name] === wanted[name]) &&
    isSame(config.tls, wanted.tls) &&
    isSame(config.credentials, wanted.credentials) &&
    config.rpcHook.length === wanted.rpcHook.length &&
    config.rpcHook.every((hook, at) => hook === wanted.rpcHook[at])
  )
}

function isSame<T extends { equals(other: T): boolean }>(a: T | undefined, b: T | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b)
}

function describeSource({ description, identity }: NameServerSource): string {
  return typeof identity === 'string' && !description.includes(identity) ? `${description} (${identity})` : description
}

/** Clients that share connections must have the same connection and signing settings. */
function checkSame<T extends { equals(other: T): boolean }>(
  clientId: string,
  option: string,
  existing: T | undefined,
  wanted: T | undefined
): void {
  if (isSame(existing, wanted)) return
  throw new ConfigError(`client id ${clientId} is in use with other ${option}; use another instanceName`)
}

/** The registry of this process. */
export const clientRegistry = new ClientRegistry(
  ({ serializeType, rpcHook, tunnel, wireCompression, tls, credentials, namespaceV2 }, maxPendingRequests) =>
    new RemotingClient({
      serializeType,
      rpcHooks: rpcHook,
      tunnel,
      wireCompression,
      tls,
      credentials,
      namespaceV2,
      ...(maxPendingRequests !== undefined && { maxPendingRequests })
    })
)
