/** Alone in its file, because it counts the descriptors of the process. */
import { readdirSync } from 'node:fs'
import { it } from 'node:test'
import { LiteTopicConsumer, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'
import { onLinux } from '../helpers/held-files.js'

it('the broker closes the sockets of lite consumers that have left', onLinux, async () => {
  await using server = await startServer()
  await using producer = await startProducer(server)
  await producer.send({ topic: 'Chats', liteTopic: 'first', body: 'x' })
  const before = readdirSync('/proc/self/fd').length
  for (let at = 0; at < 40; at++) {
    const options = { namesrvAddr: server.nameServerAddress, instanceName: `member-${at}` }
    await using member = new LiteTopicConsumer({ ...options, consumerGroup: 'agents', topic: 'Chats' })
    member.eachMessage(() => undefined)
    await member.start()
    await member.subscribe(`session-${at}`)
  }
  await until('they are closed', () => readdirSync('/proc/self/fd').length < before + 20)
})
