/** The commands of mqadmin for lite topics, on our broker. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { startServer } from '../../ts/index.js'
import { liteMember, sendLite } from '../support/clients/lite.js'
import { JavaClient } from './helpers/java-client.js'

it('mqadmin creates a parent and a lite group, and reports on them', async () => {
  await using server = await startServer()
  await using java = await JavaClient.start()
  async function prints(command: string, ...expected: RegExp[]): Promise<void> {
    const printed = await java.mqadmin(...command.split(' '), '-n', server.nameServerAddress)
    assert.doesNotMatch(printed, /Exception|error/i)
    for (const each of expected) assert.match(printed, each)
  }
  await prints('updateTopic -c DefaultCluster -t Chats -a +message.type=LITE,+lite.topic.expiration=60', /success/)
  await prints('updateSubGroup -c DefaultCluster -g agents -o true --attributes +lite.bind.topic=Chats', /success/)
  const port = Number(server.brokerAddress.split(':')[1])
  await sendLite(port, 'Chats', 'ann0', 'ann1', 'ann2', 'bob0')
  const member = liteMember(port, 'Chats', 'agents')
  await member.subscribe('ann')
  await member.take(1)
  await member.subscribe('bob')

  await prints(
    'getBrokerLiteInfo -c DefaultCluster -d',
    /Topic Meta: {"Chats":60}/,
    /Group Meta: {"Chats":\["agents"]}/
  )
  await prints('getParentTopicInfo -p Chats', / 60 +2 +2 +\[agents]/)
  await prints('getLiteTopicInfo -p Chats -l ann -s', / 0 +3 +\S+ \S+ +true +1 /, /\[member@agents]/)
  await prints('getLiteClientInfo -p Chats -g agents -c member -s', /%LMQ%\$Chats\$ann/, /%LMQ%\$Chats\$bob/)
  await prints('getLiteGroupInfo -p Chats -g agents -k 5', /Total Lag Count: 3/, /1 +ann +2 .*\s+2 +bob +1 /)
  await prints('getLiteGroupInfo -p Chats -g agents -l ann', / 3 +1 +2 /)
  await prints('triggerLiteDispatch -p Chats -g agents -c member', /dispatched/)
})
