/** POP with our client on our broker, and with Apache's Java client on Apache's. Each drain is a new group on the same backlog. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { PEER_JVM_FLAGS, peerClassPath } from '../../__test__/interop/helpers/java-peer.js'
import { rawCommand } from '../../__test__/support/clients/raw-command.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { repositoryRoot } from '../../__test__/support/repository.js'
import { Producer } from '../../ts/index.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import type { Version } from '../e2e/compare/versions.js'
import { loadClient } from '../e2e/real/library.js'
import type { BenchServer } from '../e2e/servers.js'
import { createTopic, startApache, startNative } from '../e2e/servers.js'
import { sendAll } from '../features/send-all.js'
import type { Contender, Workload } from './contender.js'
import { stopwatch } from './contender.js'

const TOPIC = 'Jobs'

async function fill(server: BenchServer, { jobs, bodyBytes }: Workload): Promise<string> {
  const namesrvAddr = `127.0.0.1:${server.nameServerPort}`
  await createTopic(server, TOPIC)
  await using producer = new Producer({ namesrvAddr, producerGroup: 'jobs', sendMsgTimeout: 30_000 })
  await producer.start()
  const body = Buffer.alloc(bodyBytes, 'x')
  await sendAll(jobs, ended => producer.send({ topic: TOPIC, body }, ended))
  return namesrvAddr
}

export async function ourPair({ library, main }: Version, workload: Workload): Promise<Contender> {
  const { PushConsumer } = loadClient(library)
  const server = await startNative({}, main)
  const namesrvAddr = await fill(server, workload)
  let groups = 0
  return {
    async drain() {
      await using consumer = new PushConsumer({
        namesrvAddr,
        consumerGroup: `workers${groups++}`,
        consumeMode: 'POP',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        consumeThreadMax: workload.workers
      })
      const { record, seconds } = stopwatch(workload.jobs)
      consumer.subscribe(TOPIC, '*', async message => record(message.msgId))
      await consumer.start()
      return await seconds
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

export async function javaPair(workload: Workload): Promise<Contender> {
  const server = await startApache()
  const namesrvAddr = await fill(server, workload)
  const home = new TemporaryDirectory()
  const classPath = await peerClassPath(join(repositoryRoot(), 'benches', 'pop', 'java'))
  const flags = ['-Xms1g', '-Xmx1g', ...PEER_JVM_FLAGS, `-Duser.home=${home.path}`, '-cp', classPath]
  // One JVM serves all rounds, so that it stays warm. It exits when its input closes.
  const java = spawn('java', [...flags, 'PopDrain', namesrvAddr, TOPIC, String(workload.workers)], {
    stdio: ['pipe', 'pipe', 'inherit']
  })
  const lines = createInterface(java.stdout)[Symbol.asyncIterator]()
  let groups = 0
  return {
    async drain() {
      const consumerGroup = `workers${groups++}`
      const mode = Buffer.from(JSON.stringify({ topic: TOPIC, consumerGroup, mode: 'POP', popShareQueueNum: 0 }))
      const { code, remark } = await rawCommand(server.brokerPort, RequestCode.SET_MESSAGE_REQUEST_MODE, {}, mode)
      if (code !== 0) throw new Error(`Apache's broker refuses POP mode: ${remark}`)
      java.stdin.write(`${consumerGroup} ${workload.jobs}\n`)
      for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
        if (line.value.startsWith('seconds ')) return Number(line.value.slice('seconds '.length))
      }
      throw new Error('the Java consumer has exited')
    },
    async [Symbol.asyncDispose]() {
      java.kill()
      await server[Symbol.asyncDispose]()
      home[Symbol.dispose]()
    }
  }
}
