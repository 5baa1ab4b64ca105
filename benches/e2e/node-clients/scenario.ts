/**
 * The clients that a program in Node.js can choose from, each on its server and with the settings that make it fastest.
 */
import { scenarioOf } from '../real/contest.js'
import type { Row } from '../real/rows.js'
import { INSTALL } from '../real/systems.js'
import { installGrpcOnApache, installGrpcOnOurs, installJetStream, installRdkafka } from './systems.js'

const GRPC = {
  row: { name: 'It has no batches; 64 in flight', shape: 'event', inFlight: 64 } satisfies Row,
  leadInSeconds: 4
}

export const nodeClients = scenarioOf({
  summary: 'Clients for Node.js, each at its best on one server: 1 KiB of JSON, a key, a tag and 3 properties',
  contenders: {
    ours: {
      title: 'ours',
      row: { name: 'One send() for each message, 1,024 in flight', shape: 'event' },
      install: INSTALL.ours
    },
    apache: { title: "rocketmq-client-nodejs, Apache's broker and proxy", ...GRPC, install: installGrpcOnApache },
    grpc: { title: 'rocketmq-client-nodejs, our broker', ...GRPC, install: installGrpcOnOurs },
    librdkafka: {
      title: 'node-rdkafka, Kafka',
      row: {
        name: 'acks=all, linger.ms=100, socket.nagle.disable, batches of up to 1 MB, 16,384 in flight',
        shape: 'event',
        inFlight: 16_384,
        librdkafka: { 'linger.ms': 100, 'socket.nagle.disable': true }
      },
      install: installRdkafka
    },
    platformatic: {
      title: '@platformatic/kafka, Kafka',
      row: { name: 'acks=all, calls of 512 messages, 1,024 in flight', shape: 'event', kafkaCall: 512 },
      install: INSTALL.kafka
    },
    nats: {
      title: '@nats-io/jetstream, JetStream',
      row: {
        name: 'File storage, fast ingest without gaps in batches of 256, 1,024 in flight',
        shape: 'event',
        natsBatch: 256
      },
      install: installJetStream
    }
  }
})
