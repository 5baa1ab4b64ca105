import { ConfigError } from '../errors.js'
import { RemotingClient } from '../remoting/remoting-client.js'
import type { ClientConfig } from './client-config.js'
import { buildClientId, nameServerSource } from './client-config.js'
import { ClientInstance } from './client-instance.js'
import type { NameServerSource } from './name-server-source.js'
import type { Remoting } from './remoting.js'

/** The client instances of a process, one for each client id (`impl/MQClientManager.java`). */
export class ClientRegistry {
  readonly #instances = new Map<string, ClientInstance>()
  readonly #createRemoting: (config: ClientConfig) => Remoting

  /** @param createRemoting creates the connections of a new instance */
  constructor(createRemoting: (config: ClientConfig) => Remoting) {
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
    const instance: ClientInstance = new ClientInstance(
      clientId,
      config,
      source,
      () => this.#createRemoting(config),
      () => {
        // After a failed start, another instance may already have replaced it.
        if (this.#instances.get(clientId) === instance) this.#instances.delete(clientId)
      }
    )
    this.#instances.set(clientId, instance)
    return instance
  }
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
  const same = existing === undefined || wanted === undefined ? existing === wanted : existing.equals(wanted)
  if (same) return
  throw new ConfigError(`client id ${clientId} is in use with other ${option}; use another instanceName`)
}

/** The registry of this process. */
export const clientRegistry = new ClientRegistry(
  ({ serializeType, rpcHook, tunnel, wireCompression, tls, credentials, namespaceV2 }) =>
    new RemotingClient({ serializeType, rpcHooks: rpcHook, tunnel, wireCompression, tls, credentials, namespaceV2 })
)
