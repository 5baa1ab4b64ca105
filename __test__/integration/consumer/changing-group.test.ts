/** Groups of all kinds of consumers, in processes of their own, while everything around them changes. */
import { it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { consumeThroughChanges } from '../../support/checks/changing-group.js'
import { MemberProcess } from '../../support/clients/member-process.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeNameServer, NativeServer } from '../../support/servers/native-server.js'

allowInFile(OUTAGE)

const member = async (): Promise<MemberProcess> => MemberProcess.native()

it('groups lose nothing while members come, leave and are killed, their broker is killed, and their topic grows', async () => {
  using directory = new TemporaryDirectory()
  await using names = await NativeNameServer.start()
  const options = {
    storeDirectory: directory.path,
    nameServerPort: names.port,
    properties: { flushConsumerOffsetInterval: 100 }
  }
  await consumeThroughChanges({
    nameServer: names.address,
    startBroker: () => NativeServer.start(options),
    groups: [
      { hosts: [member, member], killed: true, readsAnew: true },
      { hosts: [member, member], killed: true, readsAnew: true, pulling: true },
      { hosts: [member, member], killed: false, readsAnew: true, orderly: true }
    ]
  })
})
