/** An outbox: an order and its message are stored in one database transaction, and a relay sends the stored messages. */
import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import Database from 'libsql'
import { Producer, PushConsumer, startServer } from 'rocketmq-native'

// libsql has the API of better-sqlite3. Use a file for a real database.
const db = new Database(':memory:')
db.exec(`
  create table orders (id text primary key, item text not null);
  create table outbox (seq integer primary key, id text not null, topic text not null, key text not null, body text not null);
  create table parcels (order_id text primary key, item text not null);
`)

const insertOrder = db.prepare('insert into orders (id, item) values (?, ?)')
const insertMessage = db.prepare("insert into outbox (id, topic, key, body) values (?, 'NewOrders', ?, ?)")
const placeOrder = db.transaction((id: string, item: string) => {
  insertOrder.run(id, item)
  insertMessage.run(randomUUID(), id, JSON.stringify({ id, item }))
})

// Orders are accepted although no broker is running yet.
placeOrder('1', 'tea')
placeOrder('2', 'coffee')
console.log('2 orders are stored, and their messages wait in the outbox')

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

// A message is redelivered if its consumer crashes before the commit, so the handler must be idempotent.
const packParcel = db.prepare('insert or ignore into parcels (order_id, item) values (?, ?)')
await using warehouse = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'warehouse',
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
})
warehouse.subscribe('NewOrders')
warehouse.eachMessage(message => {
  const { id, item } = message.json<{ id: string; item: string }>()
  const { changes } = packParcel.run(id, item)
  console.log(`order ${id}: ${changes === 1 ? `a parcel with ${item}` : 'came again, and has its parcel'}`)
})
await warehouse.start()

await using producer = new Producer({ namesrvAddr, producerGroup: 'shop' })
await producer.start()

/** Sends the oldest messages first, and deletes each row once it is acknowledged. A row that cannot be sent stays. */
async function relay(): Promise<void> {
  const waiting = db.prepare('select * from outbox order by seq').all() as OutboxRow[]
  for (const { seq, id, topic, key, body } of waiting) {
    // If the relay crashes between these two steps, it sends the row again, and the broker drops the duplicate by its id.
    await producer.send({ topic, keys: key, orderingKey: key, deduplicationId: id, body })
    db.prepare('delete from outbox where seq = ?').run(seq)
  }
}

interface OutboxRow {
  readonly seq: number
  readonly id: string
  readonly topic: string
  readonly key: string
  readonly body: string
}

// A service repeats this while it runs. Use one relay, because two would reorder the messages.
await relay()
const countParcels = db.prepare('select count(*) as count from parcels')
while ((countParcels.get() as { count: number }).count < 2) await setTimeout(10)
