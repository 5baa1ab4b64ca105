import type { Admin, MessageExt } from '../../../ts/index.js'

/** All that a topic has. */
export async function storedIn(admin: Admin, topic: string): Promise<MessageExt[]> {
  const messages = []
  for await (const message of admin.messages.read(topic)) messages.push(message)
  return messages
}

/** Their bodies, sorted. */
export async function bodiesIn(admin: Admin, topic: string): Promise<string[]> {
  return (await storedIn(admin, topic)).map(({ body }) => body.toString()).toSorted()
}
