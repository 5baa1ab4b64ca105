/** An outbox: an order and its message are stored in one transaction of the database; a relay sends what is stored. */
import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import Database from 'libsql'
import { Producer, PushConsumer, startServer } from 'rocketmq-native'

// The functions of libsql are those of better-sqlite3. Your database is a file.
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

// No broker is there yet, and orders are taken all the same.
placeOrder('1', 'tea')
placeOrder('2', 'coffee')
console.log('2 orders are stored, and their messages wait in the outbox')

// Clients use the cluster that NAMESRV_ADDR names. Without it the example starts a server of its own.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

// A message comes again when its consumer dies before it has committed. Whoever receives it has to notice.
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

/** Sends the oldest messages first and forgets each when a broker has it. A message that cannot be sent stays. */
async function relay(): Promise<void> {
  const waiting = db.prepare('select * from outbox order by seq').all() as OutboxRow[]
  for (const { seq, id, topic, key, body } of waiting) {
    // If the relay dies between these two steps, it sends the row again, and the id keeps the broker from storing that.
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

// A service repeats this as long as it runs; one process does, as two would mix up the order.
await relay()
const countParcels = db.prepare('select count(*) as count from parcels')
while ((countParcels.get() as { count: number }).count < 2) await setTimeout(10)
