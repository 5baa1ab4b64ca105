import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { inPart } from '../admin/requests/roster.js'
import type { Query } from './query.js'
import type { Published } from './types.js'

/** Publishes the request's body. Properties are `name=value` in repeated `property` parameters. */
export async function publish(admin: Admin, query: Query, body: Buffer, options: AdminCallOptions): Promise<Published> {
  const topic = query.text('topic')
  const properties = query.pairs('property')
  // A typo must not create a topic.
  await inPart(() => admin.topics.wholeRoute(topic, options))
  const [tags, keys, orderingKey, liteTopic] = ['tags', 'keys', 'orderingKey', 'liteTopic'].map(name =>
    query.optional(name)
  )
  return {
    msgId: await admin.messages.publish({ topic, body, tags, keys, orderingKey, liteTopic, properties }, options)
  }
}
