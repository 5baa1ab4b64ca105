import type { DynamicModule, FactoryProvider, InjectionToken, ModuleMetadata } from '@nestjs/common'
import { ConfigError, quoted } from '../errors.js'
import { Producer } from '../index.js'
import { checkOptionNames } from '../options.js'
import { RocketMQClient, type RocketMQClientOptions, startedProducer } from './client.js'
import { checkOwnNames } from './options.js'

/** The options of {@link RocketMQModule.forRoot}. */
export interface RocketMQModuleOptions extends RocketMQClientOptions {
  /** Tells several clients apart: see {@link getClientToken}. @default none */
  name?: string | undefined
}

/** The options of {@link RocketMQModule.forRootAsync}. */
export interface RocketMQModuleAsyncOptions {
  /** Tells several clients apart: see {@link getClientToken}. @default none */
  name?: string | undefined
  /** The modules that export what `inject` names. */
  imports?: ModuleMetadata['imports']
  /** The providers that `useFactory` gets as its arguments. */
  inject?: FactoryProvider['inject']
  /** Returns the options of the client. */
  useFactory: FactoryProvider<RocketMQClientOptions>['useFactory']
}

/** Many modules take `isGlobal` or `global`. This one is always global, so they do no harm. */
const ASYNC_OPTIONS = { name: true, imports: true, inject: true, useFactory: true, isGlobal: true, global: true }

/** @throws ConfigError unless the name is a string */
function tokenOf(kind: string, name: string): string {
  if (typeof name === 'string') return `${kind}:${name}`
  throw new ConfigError(`the name of a client must be a string, not ${quoted(name)}`)
}

/** The token for `@Inject()` of the client with this name. Without a name it is the class `RocketMQClient`. */
export function getClientToken(name?: string): InjectionToken {
  return name === undefined ? RocketMQClient : tokenOf('RocketMQClient', name)
}

/** The token for `@Inject()` of the producer with this name. Without a name it is the class `Producer`. */
export function getProducerToken(name?: string): InjectionToken {
  return name === undefined ? Producer : tokenOf('RocketMQProducer', name)
}

/**
 * Provides a {@link RocketMQClient} and its running `Producer` to all modules. They stop after the servers.
 *
 * ```ts
 * RocketMQModule.forRootAsync({
 *   inject: [ConfigService],
 *   useFactory: (config: ConfigService) => ({ namesrvAddr: config.get('NAMESRV_ADDR'), producerGroup: 'shop' })
 * })
 * ```
 */
// oxlint-disable-next-line typescript/no-extraneous-class -- NestJS identifies a module by its class
export class RocketMQModule {
  /** Invalid options fail the creation of the application with a `ConfigError`. */
  static forRoot(given: RocketMQModuleOptions): DynamicModule {
    checkOwnNames('forRoot()', [], given)
    const { name, ...options } = given
    return RocketMQModule.forRootAsync({ name, useFactory: () => options })
  }

  /**
   * Like {@link forRoot}, with options that come from other providers.
   *
   * @throws ConfigError without `useFactory`, or for an unknown option
   */
  static forRootAsync(options: RocketMQModuleAsyncOptions): DynamicModule {
    const { name, imports = [], inject = [], useFactory } = { ...options }
    if (typeof useFactory !== 'function') {
      throw new ConfigError("forRootAsync() needs the option useFactory, a function that returns the client's options")
    }
    checkOptionNames('forRootAsync()', ASYNC_OPTIONS, options)
    const providers: FactoryProvider[] = [
      {
        provide: getClientToken(name),
        inject,
        useFactory: async (...injected: unknown[]) => new RocketMQClient(await useFactory(...injected))
      },
      {
        provide: getProducerToken(name),
        inject: [getClientToken(name)],
        useFactory: (client: RocketMQClient) => startedProducer(client)
      }
    ]
    return { module: RocketMQModule, global: true, imports, providers, exports: providers }
  }
}
