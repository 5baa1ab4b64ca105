import type { Version } from '../e2e/compare/versions.js'
import { loadClient } from '../e2e/real/library.js'
import type { Side } from '../e2e/servers.js'
import { MeasuredBroker } from '../features/servers.js'
import type { Contender } from './contender.js'

const [PARENT, ORDINARY] = ['Sessions', 'Ordinary']

/** Our client on either broker. */
export async function startRocketMQ(side: Side, { library, main }: Version): Promise<Contender> {
  const { Admin, Producer, SendError, follow } = loadClient(library)
  const broker = await MeasuredBroker.start(
    side,
    side === 'ours' ? {} : { enableLmq: 'true', enableMultiDispatch: 'true' },
    main
  )
  const namesrvAddr = broker.nameServer
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await admin.topics.create(PARENT, { attributes: { 'message.type': 'LITE' } })
  await admin.topics.create(ORDINARY)
  const producer = new Producer({ namesrvAddr, producerGroup: 'load', sendMsgTimeout: 30_000 })
  await producer.start()
  let starts = 0
  return {
    get pid() {
      return broker.pid
    },
    async send(liteTopic, body) {
      for (;;) {
        try {
          return await producer.send({ topic: liteTopic === undefined ? ORDINARY : PARENT, liteTopic, body })
        } catch (error) {
          // Apache's broker refuses sends while it is busy.
          if (!(error instanceof SendError && error.retryable)) throw error
        }
      }
    },
    async *read(liteTopic, signal) {
      // A restarted broker has another port, which a shared client would learn late.
      const client = { namesrvAddr, instanceName: `reader-${starts}` }
      for await (const { body } of follow({ ...client, topic: PARENT, liteTopic, from: 'first', signal })) yield body
    },
    async kill() {
      await producer.shutdown()
      await broker.kill()
    },
    async restart() {
      starts++
      await broker.start()
    },
    async [Symbol.asyncDispose]() {
      await producer.shutdown()
      await broker[Symbol.asyncDispose]()
    }
  }
}
