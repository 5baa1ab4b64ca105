/**
 * One life of a data directory that moves between systems: `node visit.cjs DIRECTORY NUMBER`. It finds and consumes what the
 * visits before it stored, and stores more. The visit with the number 1 ends with a kill.
 */
const assert = require('node:assert/strict')
const { Admin, Producer, PushConsumer, startServer } = require('rocketmq-native')

/** Windows cannot give the last three a directory of their name. */
const TOPICS = ['Orders', 'orders', 'AUX', 'a|b']
const KILLED = 1

const bodiesOf = visit => TOPICS.flatMap(topic => ['now', 'timer', 'level'].map(kind => `${visit} ${topic} ${kind}`))

async function findAll(namesrvAddr, visits) {
  const admin = new Admin({ namesrvAddr })
  await admin.start()
  for (let visit = 0; visit < visits; visit++) {
    for (const topic of TOPICS) {
      const found = await admin.messages.findByKey(topic, `key-${visit}`)
      assert.deepEqual(
        found.map(({ body }) => body.toString()),
        [`${visit} ${topic} now`]
      )
    }
  }
  await admin.shutdown()
}

async function consume(namesrvAddr, visit) {
  const missing = new Set(bodiesOf(visit))
  const repeated = []
  const consumer = new PushConsumer({ namesrvAddr, consumerGroup: 'g', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
  for (const topic of TOPICS) consumer.subscribe(topic, '*')
  const done = new Promise(resolve => {
    consumer.eachMessage(async ({ body }) => {
      if (!missing.delete(body.toString())) repeated.push(body.toString())
      if (missing.size === 0) resolve()
    })
  })
  const timer = setTimeout(() => assert.fail(`not consumed: ${[...missing].join(', ')}`), 60_000)
  await consumer.start()
  await done
  clearTimeout(timer)
  await consumer.shutdown()
  // A kill may take the last offsets with it.
  if (visit !== KILLED) assert.deepEqual(repeated, [])
}

async function store(namesrvAddr, visit) {
  const producer = new Producer({ namesrvAddr, producerGroup: 'p' })
  await producer.start()
  for (const topic of TOPICS) {
    await producer.send({ topic, body: `${visit} ${topic} now`, keys: `key-${visit}` })
    await producer.send({ topic, body: `${visit} ${topic} timer`, delayMs: 5000 })
    await producer.send({ topic, body: `${visit} ${topic} level`, delayTimeLevel: 2 })
  }
  await producer.shutdown()
}

async function main(dataDir, visit) {
  const server = await startServer({ dataDir })
  if (visit > 0) await consume(server.nameServerAddress, visit - 1)
  await findAll(server.nameServerAddress, visit)
  await store(server.nameServerAddress, visit)
  if (visit !== KILLED) await server.shutdown()
  process.stdout.write('visited\n', () => visit === KILLED && process.kill(process.pid, 'SIGKILL'))
}

void main(process.argv[2], Number(process.argv[3]))
