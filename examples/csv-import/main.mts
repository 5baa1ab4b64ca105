/** Sends each line of a CSV file as a message, and shows its progress. */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { SingleBar } from 'cli-progress'
import { parse } from 'csv-parse'
import { Producer, WriteError, jsonSerializer, startServer } from 'rocketmq-native'

type Row = Readonly<Record<string, string>>

const path = process.argv[2] ?? fileURLToPath(new URL('products.csv', import.meta.url))
const skippedRows = Number(process.argv[3] ?? 0)
const { size } = await stat(path)

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
await using producer = new Producer({
  namesrvAddr: server?.nameServerAddress,
  producerGroup: 'import',
  serializer: jsonSerializer<Row>()
})
await producer.start()

const file = createReadStream(path)
const products = producer.asWritable({ topic: 'Products' })
const bar = new SingleBar({ format: '{bar} {percentage} %  {sent} sent, {eta} s left' })
bar.start(size, 0, { sent: 0 })
const progress = setInterval(() => bar.update(file.bytesRead, { sent: products.acknowledged }), 200)
try {
  await pipeline(
    file,
    // The first line names the columns; Excel puts a byte order mark before it.
    parse({ bom: true, columns: true, from: skippedRows + 1 }),
    async function* (rows: AsyncIterable<Row>) {
      for await (const row of rows) yield { keys: row['sku'], body: row }
    },
    products
  )
  bar.update(size, { sent: products.acknowledged })
} catch (error) {
  process.exitCode = 1
  console.error((error as Error).message)
  if (error instanceof WriteError) console.error(error.failedMessage)
  // Messages in flight may still be acknowledged.
  await producer.shutdown()
  console.error(`to go on, run it again with: ${path} ${skippedRows + products.acknowledgedUpTo}`)
} finally {
  clearInterval(progress)
  bar.stop()
}
console.log(`${products.acknowledged} products sent`)
