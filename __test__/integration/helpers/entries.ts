/** Batches of sends for a `RemotingClient`, without a producer. */
import { Compressor } from '../../../ts/message/compressor.js'
import type { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { EntryBuffer } from '../../../ts/remoting/send-entries.js'
import { ALL_ENTRIES, type SendFields } from '../../../ts/remoting/types.js'

export const HEADER = {
  producerGroup: 'PG',
  defaultTopic: 'TBW102',
  defaultTopicQueueNums: 4,
  brokerName: 'broker-a',
  unitMode: false,
  producerId: '0123456789abcdef'
}

export const FIELDS: SendFields = {
  sysFlag: 0,
  flag: 7,
  bornTimestampMs: 1_700_000_000_000,
  properties: 'KEYS\u0001grüße\u0002',
  body: Buffer.from('body'),
  bodyBytes: 4,
  compress: false,
  batch: false,
  reply: false,
  deduplicationIds: undefined
}

export type TestEntry = Partial<SendFields> & { topic?: string; queueId?: number; series?: number }

export function entriesOf(...entries: TestEntry[]): Buffer {
  const buffer = new EntryBuffer(1 << 20)
  let end = 0
  for (const { topic = 'T', queueId = 0, series = 0, ...fields } of entries) {
    end = buffer.write(
      end,
      topic,
      queueId,
      { ...FIELDS, ...fields, bodyBytes: Buffer.byteLength((fields.body ?? FIELDS.body) as Buffer | string) },
      series
    )
  }
  return buffer.bytes.subarray(0, end)
}

/** The outcome of each entry: the short form of its response, another response, or an error. */
export function sendEntries(
  client: RemotingClient,
  address: string,
  mayShare: boolean,
  entries: TestEntry[],
  timeoutMs = 20_000
) {
  const outcomes: Record<string, unknown>[] = []
  return new Promise<typeof outcomes>(resolve => {
    const note = (entry: number, outcome: object): void => {
      for (const each of entry === ALL_ENTRIES ? entries.keys() : [entry]) outcomes[each] ??= { ...outcome }
      waiter.isEnded = Object.keys(outcomes).length === entries.length
      if (waiter.isEnded) resolve(outcomes)
    }
    const waiter = {
      isEnded: false,
      onSent: note,
      onResponse: note,
      onFailed: (entry: number, error: Error) => note(entry, { error })
    }
    client.send(
      address,
      client.sendTemplate(HEADER, new Compressor(5)),
      entriesOf(...entries),
      timeoutMs,
      mayShare,
      waiter
    )
  })
}
