/** The messages in the requests that a {@link FakeRemoting} has got. */
import { decodeProperties } from '../../../ts/message/properties.js'
import type { FakeSend } from './fake-remoting.js'

export interface SentMessage {
  readonly flag: number
  readonly body: string
  readonly properties: Map<string, string>
}

/** The one message of a request, or those of its list. */
export function messagesOf({ fields, template }: Pick<FakeSend, 'fields' | 'template'>): SentMessage[] {
  const { flag, body, properties } = fields
  if (!template.batch) return [{ flag, body: `${body}`, properties: decodeProperties(properties) }]
  const messages = []
  for (let at = 0; at < body.length; at += body.readInt32BE(at)) {
    const propertiesAt = at + 20 + body.readInt32BE(at + 16)
    messages.push({
      flag: body.readInt32BE(at + 12),
      body: body.toString('utf8', at + 20, propertiesAt),
      properties: decodeProperties(body.toString('utf8', propertiesAt + 2, at + body.readInt32BE(at)))
    })
  }
  return messages
}

export const bodiesOf = (send: FakeSend): string[] => messagesOf(send).map(({ body }) => body)

/** Responds as a broker that has stored all messages of a request. */
export function stored(send: FakeSend, queueOffset = 100): void {
  const ids = messagesOf(send).map((_, index) => `ID${queueOffset + index}`)
  send.pending.onSent(0, send.template.queueId, queueOffset, 0, ids.join(','), true, undefined)
}

export function refused({ pending }: FakeSend, code: number, remark: string): void {
  pending.onResponse({ code, version: 0, remark, extFields: {}, body: Buffer.alloc(0) })
}
