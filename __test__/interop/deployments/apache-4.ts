/** A name server and a broker of Apache RocketMQ 4.x. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Admin } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'
import { ApacheBroker, ApacheNameServer, SMALL_HEAP } from '../helpers/apache-server.js'
import { version48ClassPath, version4ClassPath } from '../helpers/java-peer.js'
import { type Deployment, PATIENT, QUICK_BROKER } from './messaging.js'

const ROOT = { accessKey: 'root-user', secretKey: 'the-secret-of-root' }
const APP = { accessKey: 'app-user', secretKey: 'the-secret-of-app' }

/** With ACL, the one topic that the deployment's credentials may not write. */
export const DENIED_TOPIC = 'Denied'

const PLAIN_ACL = `
accounts:
  - { accessKey: ${ROOT.accessKey}, secretKey: ${ROOT.secretKey}, admin: true, defaultTopicPerm: PUB|SUB, defaultGroupPerm: PUB|SUB }
  - { accessKey: ${APP.accessKey}, secretKey: ${APP.secretKey}, admin: false, defaultTopicPerm: PUB|SUB, defaultGroupPerm: PUB|SUB, topicPerms: [${DENIED_TOPIC}=DENY] }
`

/** The settings of Apache's sample, whose 16 threads store concurrent requests. */
async function dledger() {
  return {
    enableDLegerCommitLog: true,
    dLegerGroup: 'broker-apache',
    dLegerSelfId: 'n0',
    dLegerPeers: `n0-127.0.0.1:${await freePort()}`,
    sendMessageThreadPoolNums: 16
  }
}

export interface Apache4 extends Deployment, AsyncDisposable {
  readonly broker: ApacheBroker
}

export async function startApache4(release: '4.8.0' | '4.9.7', variant?: 'DLedger' | 'ACL'): Promise<Apache4> {
  const home = new TemporaryDirectory()
  const started: AsyncDisposable[] = []
  const stop = async (): Promise<void> => {
    for (const each of started.toReversed()) await each[Symbol.asyncDispose]()
    home[Symbol.dispose]()
  }
  try {
    // 4.x does not start without the files for its logs.
    mkdirSync(join(home.path, 'conf'))
    for (const name of ['namesrv', 'broker'])
      writeFileSync(join(home.path, 'conf', `logback_${name}.xml`), '<configuration/>')
    writeFileSync(join(home.path, 'conf', 'plain_acl.yml'), PLAIN_ACL)
    const classPath = await (release === '4.8.0' ? version48ClassPath() : version4ClassPath())
    const heap = [...SMALL_HEAP, `-Drocketmq.home.dir=${home.path}`, '-cp', classPath]
    const nameServer = await ApacheNameServer.start(heap)
    started.push(nameServer)
    const hasAcl = variant === 'ACL'
    const properties = { ...QUICK_BROKER, aclEnable: hasAcl, ...(variant === 'DLedger' && (await dledger())) }
    const broker = await ApacheBroker.start({ heap, nameServerPort: nameServer.port, properties, isVersion4: true })
    started.push(broker)
    const admin = new Admin({ ...PATIENT, namesrvAddr: nameServer.address, ...(hasAcl && { credentials: ROOT }) })
    started.push(admin)
    await admin.start()
    // The request fails until the broker has taken its first sample of the rates.
    const runtime = await until('the runtime information', () => admin.brokers.runtime(broker.address))
    assert.equal(runtime['brokerVersionDesc'], `V${release.replaceAll('.', '_')}`)
    await until('the broker is the master', async () => (await admin.brokers.list())[0]?.brokerAddrs.has(0))
    return {
      nameServerAddress: nameServer.address,
      admin,
      broker,
      ...(hasAcl && { credentials: APP }),
      ...(release === '4.8.0' && { hidesDeadLetters: true }),
      [Symbol.asyncDispose]: stop
    }
  } catch (error) {
    await stop()
    throw error
  }
}
