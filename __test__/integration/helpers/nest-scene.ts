/** A server, a NestJS microservice of the group `billing`, and its clients. */
import type { ModuleMetadata } from '@nestjs/common'
import type { MessageExt } from '../../../ts/index.js'
import { RocketMQClient, type RocketMQClientOptions, type RocketMQServerOptions } from '../../../ts/nestjs/nestjs.js'
import { allow } from '../../support/background-errors.js'
import { type Method, controller, createService } from '../../support/clients/nest.js'
import { storedIn } from '../../support/clients/stored.js'
import { setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

export interface SceneOptions {
  readonly server?: Partial<RocketMQServerOptions>
  readonly client?: Partial<RocketMQClientOptions>
  readonly module?: ModuleMetadata
}

/** An event gets three attempts. The topic `order` exists, and has one queue. */
export async function nestScene(methods: readonly Method[], options: SceneOptions = {}) {
  const site = await setUp(['order'], { clock: 'virtual' })
  const namesrvAddr = site.server.nameServerAddress
  const service = await createService(
    { controllers: [controller(methods)], ...options.module },
    { namesrvAddr, consumerGroup: 'billing', retry: { attempts: 3 }, ...options.server }
  )
  await service.app.listen()
  const client = new RocketMQClient({ namesrvAddr, producerGroup: 'shop', onError: allow(), ...options.client })

  /** Lets the back-offs pass until the condition holds. */
  const eventually = <T>(what: string, condition: () => T | Promise<T>) =>
    until(what, () => (site.server.clock.advance('10s'), condition()), { timeoutMs: 20_000 })

  return {
    ...site,
    ...service,
    namesrvAddr,
    client,
    eventually,
    deadLetter: (): Promise<MessageExt> =>
      eventually('a dead letter', async () => (await storedIn(site.admin, '%DLQ%billing'))[0]),
    /** Closes the service, and returns the messages that it has sent back for a retry or as dead letters. */
    async failedAtClose(): Promise<MessageExt[]> {
      await service.app.close()
      const topics = ['SCHEDULE_TOPIC_XXXX', '%RETRY%billing', '%DLQ%billing']
      return (await Promise.all(topics.map(topic => storedIn(site.admin, topic).catch(() => [])))).flat()
    },
    async [Symbol.asyncDispose]() {
      await service.app.close()
      await client.close()
      await site[Symbol.asyncDispose]()
    }
  }
}
