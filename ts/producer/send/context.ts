import type { ClientInstance } from '../../client/client-instance.js'
import type { PublishTable } from '../../client/send/route/publish-table.js'
import type { Sender } from '../../client/send/sender.js'
import type { HookOwner, ProducerHooks } from '../hooks.js'
import type { ProducerConfig } from '../options.js'
import type { SendTracer } from './tracer.js'

/** What the parts of a running producer share. */
export interface ProducerContext {
  readonly instance: ClientInstance
  readonly config: ProducerConfig
  readonly table: PublishTable
  readonly sender: Sender
  /** Set once the message trace has started. */
  tracer: SendTracer | undefined
  readonly hooks: ProducerHooks
  readonly hookOwner: HookOwner
}
