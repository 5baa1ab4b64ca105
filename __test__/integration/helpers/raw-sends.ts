/** Sends straight through a RemotingClient. */
import type { Compressor } from '../../../ts/message/compressor.js'
import type { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ALL_ENTRIES, type RequestWaiter } from '../../../ts/remoting/types.js'
import { HEADER } from './entries.js'

const KIND_TO_COMPRESS = 4
export const LONG = { timeoutMs: 60_000 }
export const NOT_ATTEMPTED = { name: 'ConnectionError', outage: true }
export const TEXT = Buffer.alloc(8 * 1024, 'order ')

/** Written by hand, so that it can be invalid. With a sysFlag, its body is to be compressed. */
export function entry(topic: string, sysFlag = 0, body: Buffer = TEXT): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(34), Buffer.from(topic), body])
  bytes.writeUInt32BE(bytes.length, 0)
  bytes.writeUInt32BE(sysFlag, 8)
  bytes.writeUInt32BE(body.length, 28)
  bytes.set([sysFlag === 0 ? 0 : KIND_TO_COMPRESS, topic.length], 32)
  return bytes
}

/** Resolves to each entry's `bodyBytes` when all have an outcome, or rejects with the first error. */
export function outcomes(count: number, submit: (waiter: RequestWaiter) => void): Promise<number[]> {
  return new Promise((resolve, reject) => {
    const sizes: number[] = []
    let open = count
    let failure: Error | undefined
    const end = (index: number, bytes: number): void => {
      if (index !== ALL_ENTRIES) sizes[index] = bytes
      open = index === ALL_ENTRIES ? 0 : open - 1
      if (open > 0) return
      if (failure === undefined) resolve(sizes)
      else reject(failure)
    }
    submit({
      get isEnded() {
        return open === 0
      },
      onSent: (index, sent) => end(index, sent.bodyBytes),
      onResponse: index => end(index, -1),
      onWritten: () => end(ALL_ENTRIES, -1),
      onFailed(index, error) {
        failure ??= error
        end(index, -1)
      }
    })
  })
}

/** The sends of one producer to one broker. */
export function senderOf(client: RemotingClient, address: string, compressor: Compressor, mayShare = false) {
  const template = client.sendTemplate(HEADER, compressor)
  const send = (entries: Buffer[], timeoutMs = LONG.timeoutMs): Promise<number[]> =>
    outcomes(entries.length, waiter => {
      const bytes = Buffer.concat(entries)
      client.send(address, template, bytes, timeoutMs, mayShare, waiter)
      bytes.fill(0)
    })
  return { template, send }
}

export function requestTo(topic: string) {
  return { code: RequestCode.SEND_MESSAGE_V2, extFields: { b: topic } }
}
