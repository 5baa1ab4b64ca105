/** What the compiler knows of a batch's messages. Nothing here runs. */
import { z } from 'zod'
import { type LitePullConsumer, type PushConsumer, defineTopic } from '../../../ts/index.js'

const Orders = defineTopic('Orders', {
  paid: z.object({ total: z.number() }),
  cancelled: z.object({ why: z.string() })
})

export async function forms(consumer: PushConsumer<boolean>, reader: LitePullConsumer): Promise<void> {
  consumer.subscribeBatches(Orders, 'paid', messages => messages.map(({ value }) => value.total.toFixed()))
  consumer.subscribeBatches(Orders, ['cancelled'], ([first]) => first!.value.why, { orderly: ({ value }) => value.why })
  consumer.subscribeBatches(Orders, '*', ([first]) => first!.tags === 'paid' && first!.value.total)
  consumer.subscribeBatches('Flags', 'a || b', ([first]) => first!.value satisfies boolean)
  consumer.subscribeBatches('Texts', '*', ([first]) => first!.value.trim(), { schema: z.string() })
  // @ts-expect-error the message may have the other tag
  consumer.subscribeBatches(Orders, '*', ([first]) => first!.value.total)
  // @ts-expect-error the topic has no such tag
  consumer.subscribeBatches(Orders, 'payed', () => undefined)
  // @ts-expect-error there is no such option
  consumer.subscribeBatches('Flags', '*', () => undefined, { maxWait: 1 })
  const [polled] = await reader.poll(0, { topic: Orders })
  if (polled?.tags === 'cancelled') polled.value.why.trim()
}
