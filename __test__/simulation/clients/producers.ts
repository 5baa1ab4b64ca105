import { type MessageInit, Producer, TransactionProducer } from '../../../ts/index.js'
import { type SentMessage, priorityOf } from '../model/message.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'

export function toInit(message: SentMessage): MessageInit {
  const { spec, body, key, deduplicationId } = message
  const tags = spec.filtered ? 'other' : 'wanted'
  return {
    topic: spec.topic,
    body,
    tags,
    properties: { kind: tags },
    deduplicationId,
    priority: priorityOf(message),
    ...(key && { orderingKey: key })
  }
}

/** The response of the local transaction, and of each check. */
export function decide({ transaction }: SentMessage): 'COMMIT_MESSAGE' | 'ROLLBACK_MESSAGE' | 'UNKNOW' {
  if (transaction!.asked++ < transaction!.undecidedFor) return 'UNKNOW'
  transaction!.decided = true
  return transaction!.commits ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE'
}

/** Unmodelled messages that fill log files. The topic is never deleted. */
export const FILLER_TOPIC = 'Filler'

/** The producers of a run, started on first use. */
export class Producers {
  readonly #plain = new Map<boolean, Producer>()
  #transactional: TransactionProducer | undefined

  constructor(private readonly world: World) {}

  async plain(autoBatch = false): Promise<Producer> {
    if (!this.#plain.has(autoBatch)) {
      this.#plain.set(
        autoBatch,
        await this.world.start(() => new Producer({ ...this.#options('producer'), autoBatch }))
      )
    }
    return this.#plain.get(autoBatch)!
  }

  async transactional(): Promise<TransactionProducer> {
    const { model, trace } = this.world
    return (this.#transactional ??= await this.world.start(
      () =>
        new TransactionProducer({
          ...this.#options('transactions'),
          topics: [FILLER_TOPIC],
          transactionListener: {
            checkLocalTransaction: ({ body }) => {
              const message = model.messages.get(Number.parseInt(body.toString()))!
              trace.count('checked', `${message.id}`)
              return decide(message)
            }
          }
        })
    ))
  }

  async stopTransactional(): Promise<void> {
    await this.#transactional?.shutdown()
    this.#transactional = undefined
  }

  #options(producerGroup: string) {
    return {
      ...clientOptions(this.world.cluster, this.world.trace, producerGroup),
      producerGroup,
      sendMsgTimeout: 1500
    }
  }
}
