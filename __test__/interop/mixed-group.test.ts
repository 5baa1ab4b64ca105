/** Consumer groups with members in Java and TypeScript, on Apache's broker and on ours, while everything around them changes. */
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { type GroupPlan, consumeThroughChanges } from '../support/checks/changing-group.js'
import { MemberProcess } from '../support/clients/member-process.js'
import { TemporaryDirectory } from '../support/owned.js'
import { NativeNameServer, NativeServer } from '../support/servers/native-server.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'
import { JavaClient } from './helpers/java-client.js'

allowInFile(OUTAGE)

const java = (): Promise<JavaClient> => JavaClient.start()
const typescript = async (): Promise<MemberProcess> => MemberProcess.native()

const GROUPS: readonly GroupPlan[] = [
  { hosts: [typescript, java], killed: true, readsAnew: false },
  { hosts: [java, typescript], killed: true, readsAnew: true, pulling: true },
  { hosts: [java, typescript], killed: false, readsAnew: true, orderly: true }
]
/** What a killed broker had not written of the offsets is consumed again. */
const OFTEN = { flushConsumerOffsetInterval: 100 }

describe('groups of Java and TypeScript members', () => {
  it("lose nothing on Apache's broker while members, broker and topic change", async () => {
    using directory = new TemporaryDirectory()
    await using names = await ApacheNameServer.start()
    const options = { nameServerPort: names.port, storeDirectory: directory.path, properties: OFTEN }
    const startBroker = (): Promise<ApacheBroker> => ApacheBroker.start(options)
    await consumeThroughChanges({ nameServer: names.address, startBroker, groups: GROUPS })
  })

  it('lose nothing on our broker while members, broker and topic change', async () => {
    using directory = new TemporaryDirectory()
    await using names = await NativeNameServer.start()
    const options = { nameServerPort: names.port, storeDirectory: directory.path, properties: OFTEN }
    const startBroker = (): Promise<NativeServer> => NativeServer.start(options)
    await consumeThroughChanges({ nameServer: names.address, startBroker, groups: GROUPS })
  })
})
