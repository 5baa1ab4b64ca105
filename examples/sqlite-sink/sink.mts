import type { DatabaseSync } from 'node:sqlite'
import { type MessageQueue, PushConsumer, type StoredOffset } from 'rocketmq-native'
import { Readings } from './readings.mjs'

const keyOf = ({ topic, brokerName, queueId }: MessageQueue): string => `${topic} ${brokerName} ${queueId}`

/** Writes each reading into the database exactly once, although its table has no unique key. */
export async function startSink(namesrvAddr: string, db: DatabaseSync): Promise<PushConsumer> {
  db.exec(`
    create table if not exists readings (id integer not null, celsius real not null);
    create table if not exists offsets (queue text primary key, next integer not null);
  `)
  const insert = db.prepare('insert into readings values (?, ?)')
  const selectOffset = db.prepare('select next from offsets where queue = ?')
  const raiseOffset = db.prepare(
    'insert into offsets values (?, ?) on conflict do update set next = max(next, excluded.next)'
  )

  const readOffset = (queue: MessageQueue) => selectOffset.get(keyOf(queue))?.['next'] as number | undefined
  function persist(offsets: readonly StoredOffset[]): void {
    for (const { messageQueue, offset } of offsets) raiseOffset.run(keyOf(messageQueue), offset.toNumber())
  }

  const consumer = new PushConsumer({
    namesrvAddr,
    consumerGroup: 'archive',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    offsetStore: { readOffset, persist }
  })
  consumer.subscribeBatches(
    Readings,
    '*',
    (messages, { offsets, queueOf }) => {
      db.exec('begin immediate')
      try {
        // A member that was frozen may have lost its queue to another one, which has written these rows since.
        const unwritten = messages.filter(message => message.queueOffset.gte(readOffset(queueOf(message)) ?? 0))
        for (const { value } of unwritten) insert.run(value.id, value.celsius)
        persist(offsets())
        db.exec('commit')
      } finally {
        if (db.isTransaction) db.exec('rollback')
      }
    },
    { orderly: true, maxMessages: 1_000 }
  )
  await consumer.start()
  return consumer
}
