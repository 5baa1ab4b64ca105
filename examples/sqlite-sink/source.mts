import { Producer } from 'rocketmq-native'
import { Readings } from './readings.mjs'

const LIST_SIZE = 100

/** Sends the readings from 1 to `count`. After a crash, run it again: the broker drops duplicates by their ids. */
export async function sendReadings(namesrvAddr: string, count: number): Promise<void> {
  await using producer = new Producer({ namesrvAddr, producerGroup: 'sensors' })
  await producer.start()
  for (let first = 1; first <= count; first += LIST_SIZE) {
    const ids = Array.from({ length: Math.min(LIST_SIZE, count + 1 - first) }, (_, at) => first + at)
    await producer.sendBatch(
      ids.map(id => ({ topic: Readings, deduplicationId: String(id), body: { id, celsius: 15 + (id % 10) } }))
    )
  }
}
