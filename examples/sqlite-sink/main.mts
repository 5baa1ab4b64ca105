/** Runs the source and the sink. With the argument `source` or `sink` it runs only that one, against NAMESRV_ADDR. */
import { DatabaseSync } from 'node:sqlite'
import { setTimeout } from 'node:timers/promises'
import { startServer } from 'rocketmq-native'
import { startSink } from './sink.mjs'
import { sendReadings } from './source.mjs'

const COUNT = 20_000
const [role, file = ':memory:'] = process.argv.slice(2)

await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress ?? process.env['NAMESRV_ADDR']!

if (role !== 'sink') {
  await sendReadings(namesrvAddr, COUNT)
  console.log(`${COUNT} readings are sent`)
}

if (role !== 'source') {
  using db = new DatabaseSync(file, { timeout: 5_000 })
  const sink = await startSink(namesrvAddr, db)
  const count = db.prepare('select count(*) as total, count(distinct id) as different from readings')
  while (count.get()!['different'] !== COUNT) await setTimeout(100)
  await sink.shutdown()
  console.log(`${count.get()!['total']} rows are written`)
}
