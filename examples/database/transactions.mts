/** Transactions: the message of an order is delivered if the database has the order, and never otherwise. */
import { setTimeout } from 'node:timers/promises'
import Database from 'libsql'
import { PushConsumer, TransactionProducer, startServer } from 'rocketmq-native'

// libsql has the API of better-sqlite3. Use a file for a real database.
const db = new Database(':memory:')
db.exec('create table orders (id text primary key, item text not null, transaction_id text not null unique)')
const insertOrder = db.prepare('insert into orders (id, item, transaction_id) values (?, ?, ?)')
const findTransaction = db.prepare('select id from orders where transaction_id = ?')

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server, with early checks:
// by default a broker checks a transaction after 6 s at the earliest, every 30 s.
const config = { transactionTimeOut: 2_000, transactionCheckInterval: 200 }
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer({ config })
const namesrvAddr = server?.nameServerAddress

await using producer = new TransactionProducer({
  namesrvAddr,
  producerGroup: 'order-desk',
  transactionListener: {
    // If a broker gets no outcome of a transaction, it sends a check to one of the group's producers.
    checkLocalTransaction(message) {
      console.log(`order ${message.keys}: the broker asks whether it is stored`)
      if (findTransaction.get(message.transactionId) !== undefined) return 'COMMIT_MESSAGE'
      // A missing order's transaction may still be running, but none takes an hour.
      return Date.now() - message.bornTimestamp < 3_600_000 ? 'UNKNOW' : 'ROLLBACK_MESSAGE'
    }
  }
})
await producer.start()

const delivered = new Set<string | undefined>()
await using warehouse = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'packers',
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
})
warehouse.subscribe('StoredOrders')
warehouse.eachMessage(message => {
  console.log(`order ${message.keys}: a parcel with ${message.body.toString()}`)
  delivered.add(message.keys)
})
await warehouse.start()

async function placeOrder(id: string, item: string, crash = false): Promise<void> {
  await producer.sendMessageInTransaction({ topic: 'StoredOrders', keys: id, body: item }, message => {
    try {
      insertOrder.run(id, item, message.transactionId)
    } catch (error) {
      console.log(`order ${id}: refused, ${(error as Error).message}`)
      return 'ROLLBACK_MESSAGE'
    }
    return crash ? 'UNKNOW' : 'COMMIT_MESSAGE'
  })
}

await placeOrder('1', 'tea')
await placeOrder('1', 'gold') // the database refuses it, so nobody hears of it
await placeOrder('2', 'coffee', true) // as if the process died before it told the broker
while (delivered.size < 2) await setTimeout(10)
