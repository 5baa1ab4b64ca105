/** The results of the production row, in Markdown. */
import { figure, markdownTable } from '../../markdown-table.js'
import { failures } from '../real/report.js'
import { LARGE_BATCHES } from '../real/rows.js'
import { type ClusterName, type Delivered, FLUSHES, type Production, rateOf } from './compare.js'

const TITLES: Record<ClusterName, string> = {
  ours: 'ours',
  apache: "Apache's pair",
  kafka: "Kafka, Java's client",
  librdkafka: 'Kafka, node-rdkafka'
}

const NOTES: Record<ClusterName, string> = {
  ours: 'Default settings.',
  apache:
    'Controller mode, allAckInSyncStateSet, larger pulls and replication frames. It replicates without TLS, and its rounds are not interleaved.',
  kafka: 'acks=all, min.insync.replicas=2. SYNC_FLUSH is log.flush.interval.messages=1.',
  librdkafka: "The brokers are set up as for Java's client. linger.ms=100."
}

const FIGURES: Record<string, (delivered: Delivered) => number> = {
  'messages a second': rateOf,
  'CPU of all servers, µs': ({ serverCpuUs }) => serverCpuUs,
  'CPU of the producer, µs': ({ producerCpuUs }) => producerCpuUs,
  'CPU of the consumer, µs': ({ consumerCpuUs }) => consumerCpuUs
}

/** Medians over the rounds. */
export function productionReport({ columns, leftOut }: Production): string {
  const tables = FLUSHES.map(flush =>
    markdownTable(
      [flush, ...columns.map(({ name }) => TITLES[name])],
      Object.entries(FIGURES).map(([label, value]) => [
        label,
        ...columns.map(({ rounds }) => figure(rounds[flush].map(value)))
      ])
    )
  )
  return [
    `Three replicas, TLS, a user, and a live consumer that parses the JSON of each message; ${LARGE_BATCHES.name}\n`,
    ...tables,
    ...columns.map(({ name, versions }) => `- ${TITLES[name]}: ${versions}. ${NOTES[name]}`),
    ...leftOut.map(({ name, reason }) => `- LEFT OUT: ${TITLES[name]}. ${reason}`),
    ...columns.flatMap(({ name, rounds }) => failures(TITLES[name], rounds)),
    ''
  ].join('\n')
}
