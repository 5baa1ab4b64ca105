/** Compiled, never run: handlers by tag, and schemas of subscriptions, infer their types. */
import { z } from 'zod'
import type { PushConsumer } from '../../../../ts/index.js'
import { jsonSerializer } from '../../../../ts/index.js'
import { threadHandler } from '../../../../ts/threads/threads.js'

const Resize = z.object({ width: z.number() })
const Email = z.object({ to: z.string() })

export function byTag(consumer: PushConsumer, typed: PushConsumer<{ id: number }>): void {
  consumer.subscribe('Jobs', { a: message => message.tags, b: async (_message, context) => context.ackIndex })
  consumer.subscribe('Jobs', {
    plain: (message, context) => [message.tags, context.ackIndex],
    resize: { schema: Resize, handler: async (message, context) => [message.value.width.toFixed(), context.ackIndex] },
    email: { schema: Email, handler: ({ value }) => value.to.trim() },
    count: { schema: jsonSerializer<number>(), handler: message => message.toObject().value.toFixed() },
    heavy: { schema: Resize, handler: threadHandler('resize.js') },
    '*': threadHandler('rest.js')
  })
  typed.subscribe('Jobs', {
    plain: message => message.value.id.toFixed(),
    email: { schema: Email, handler: message => message.value.to.trim() }
  })
  consumer.subscribe(
    'Jobs',
    { plain: (_message, context) => context.autoCommit, email: { schema: Email, handler: ({ value }) => value.to } },
    { orderly: message => message.keys }
  )
  consumer.subscribe(
    'Jobs',
    { email: { schema: Email, handler: ({ value }) => value.to } },
    { orderly: message => message.value.to }
  )
  // @ts-expect-error the schema has no such field
  consumer.subscribe('Jobs', { email: { schema: Email, handler: message => message.value.width } })
  // @ts-expect-error without a schema there is no value
  consumer.subscribe('Jobs', { plain: message => message.value, email: { schema: Email, handler() {} } })
  // @ts-expect-error it is no handler
  consumer.subscribe('Jobs', { email: 'send' })
}

export function bySubscription(consumer: PushConsumer): void {
  consumer.subscribe('Images', '*', { schema: Resize, handler: message => message.value.width.toFixed() })
  consumer.subscribe('Images', '*', threadHandler('resize.js'))
  consumer.subscribe('Images', '*', threadHandler('resize.js'), { orderly: true })
  consumer.subscribe(
    'Emails',
    'a || b',
    { schema: Email, handler: (message, context) => [message.value.to.trim(), context.autoCommit] },
    { orderly: message => message.value.to }
  )
  // @ts-expect-error the schema has no such field
  consumer.subscribe('Images', '*', { schema: Resize, handler: message => message.value.to })
}
