/** A store directory with lite topics that changes hands between Apache's broker and ours. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { storeIn } from '../../ts/data-directory/locate.js'
import { Admin } from '../../ts/index.js'
import { verifyStore, writeLiteQueues } from '../../ts/native.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { LITE_PARENT, createLiteGroup, liteMember, sendLite } from '../support/clients/lite.js'
import { rawCommand } from '../support/clients/raw-command.js'
import { TemporaryDirectory } from '../support/owned.js'
import { NativeNameServer, NativeServer } from '../support/servers/native-server.js'
import { ApacheBroker } from './helpers/apache-server.js'

allowInFile(OUTAGE)

const PLAIN = { consumerGroup: 'plain', topic: 'Chats', queueId: '0' }
const commit = (port: number, commitOffset: string) =>
  rawCommand(port, RequestCode.UPDATE_CONSUMER_OFFSET, { ...PLAIN, commitOffset })
const committed = async (port: number) =>
  (await rawCommand(port, RequestCode.QUERY_CONSUMER_OFFSET, PLAIN)).extFields?.['offset']

/** The next messages of a name. */
async function next(port: number, name: string, count: number): Promise<string[]> {
  const member = liteMember(port, 'Chats', 'agents', `${name}@${port}`)
  await member.subscribe(name)
  return member.take(count)
}

it("groups continue in lite topics when a directory goes from Apache's broker to ours and back", async () => {
  using directory = new TemporaryDirectory()
  await using nameServer = await NativeNameServer.start()
  const properties = { brokerName: 'broker-moved', enableLmq: true, enableMultiDispatch: true }
  const options = { storeDirectory: directory.path, nameServerPort: nameServer.port, properties }
  const assertSound = async () =>
    assert.deepEqual((await verifyStore(storeIn(directory.path), () => undefined)).faults, [])

  await using first = await ApacheBroker.start(options)
  await using admin = new Admin({ namesrvAddr: nameServer.address })
  await admin.start()
  await admin.topics.create('Chats', LITE_PARENT)
  await admin.groups.create('plain')
  await createLiteGroup(first.port, 'agents', 'Chats')
  await sendLite(first.port, 'Chats', 'ann0', 'ann1', 'ann2', 'ann3', 'bob0', 'bob1', 'cy0', 'cy1')
  assert.deepEqual(await next(first.port, 'ann', 2), ['ann0', 'ann1'])
  assert.deepEqual(await next(first.port, 'cy', 1), ['cy0'])
  await commit(first.port, '3')
  await first.stop()
  await assertSound()

  await using ours = await NativeServer.start(options)
  assert.equal(await committed(ours.port), '3')
  await sendLite(ours.port, 'Chats', 'ann4', 'dee0', 'dee1', 'eve0', 'eve1')
  assert.deepEqual(await next(ours.port, 'ann', 1), ['ann2'])
  assert.deepEqual(await next(ours.port, 'bob', 2), ['bob0', 'bob1'])
  assert.deepEqual(await next(ours.port, 'dee', 1), ['dee0'])
  await commit(ours.port, '5')
  await ours.stop()
  await assertSound()
  assert.equal(await writeLiteQueues(storeIn(directory.path), () => undefined), 5)
  await assertSound()

  await using last = await ApacheBroker.start(options)
  assert.equal(await committed(last.port), '5')
  await sendLite(last.port, 'Chats', 'ann5', 'bob2', 'dee2')
  const rest = {
    ann: ['ann3', 'ann4', 'ann5'],
    bob: ['bob2'],
    cy: ['cy1'],
    dee: ['dee1', 'dee2'],
    eve: ['eve0', 'eve1']
  }
  for (const [name, texts] of Object.entries(rest)) assert.deepEqual(await next(last.port, name, texts.length), texts)
  await sendLite(last.port, 'Chats', 'ann6')
  await commit(last.port, '7')
  await last.stop()
  await assertSound()

  await using again = await NativeServer.start(options)
  assert.equal(await committed(again.port), '7')
  assert.deepEqual(await next(again.port, 'ann', 1), ['ann6'])
})
