/** Three Kafka nodes with TLS and SASL, also between them, and with access lists. */
import { readFileSync } from 'node:fs'
import { freePort } from '../../../__test__/support/ports.js'
import { tlsFixture } from '../../../__test__/support/tls.js'
import { Load } from '../load.js'
import { startKafkaNode } from '../real/kafka.js'
import { REAL_TOPIC } from '../real/rows.js'
import { ADMIN, type Cluster, type Flush, GROUP, NODES, USER, USER_KEYS } from './cluster.js'

/** Longer than a cluster is ever paused. */
const PAUSE_MS = 1_800_000

/** A PEM file as the value of a property, which has one line. */
const pem = (name: string) => readFileSync(tlsFixture(name), 'utf8').replaceAll('\n', String.raw`\n`)
const users = [ADMIN, USER].map(({ accessKey, secretKey }) => `user_${accessKey}="${secretKey}"`).join(' ')

const SECURITY = {
  'listener.security.protocol.map': 'BROKER:SASL_SSL,CONTROLLER:PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN',
  'sasl.mechanism.inter.broker.protocol': 'PLAIN',
  'listener.name.broker.plain.sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required username="${ADMIN.accessKey}" password="${ADMIN.secretKey}" ${users};`,
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.key': pem('server.key'),
  'ssl.keystore.certificate.chain': pem('server.pem'),
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.certificates': pem('ca.pem'),
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  // The controllers, through which no message passes, do not authenticate.
  'super.users': `User:${ADMIN.accessKey};User:ANONYMOUS`
}

/** @param client starts a load for the brokers, with the file of the CA, user and password */
export async function startKafkas(
  classPath: string,
  client: (brokers: string, access: string[]) => Load,
  flush: Flush,
  owned: AsyncDisposable[]
): Promise<Cluster> {
  const ports = await Promise.all(Array.from({ length: NODES }, freePort))
  const properties = {
    ...SECURITY,
    'default.replication.factor': NODES,
    'min.insync.replicas': 2,
    'offsets.topic.replication.factor': NODES,
    'offsets.topic.num.partitions': 1,
    // After a pause, no replica may have left the in-sync set, nor the consumer its group.
    'replica.lag.time.max.ms': PAUSE_MS,
    'group.max.session.timeout.ms': PAUSE_MS,
    ...(flush === 'SYNC_FLUSH' ? { 'log.flush.interval.messages': 1 } : {})
  }
  const nodes = await Promise.all(ports.map(port => startKafkaNode(classPath, port, ports, properties, owned)))
  const brokers = nodes.map(({ address }) => address).join()
  await using admin = Load.kafkaJava(classPath, brokers, [tlsFixture('ca.pem'), ADMIN.accessKey, ADMIN.secretKey])
  await admin.setUp({ topic: REAL_TOPIC, group: GROUP, user: USER.accessKey })
  return {
    pids: nodes.map(({ pid }) => pid),
    free: () => Promise.all(nodes.map(node => node.free())),
    load: async () => client(brokers, [tlsFixture('ca.pem'), ...USER_KEYS])
  }
}
