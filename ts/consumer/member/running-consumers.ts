import { channel } from 'node:diagnostics_channel'
import type { ConsumerHealth } from './health.js'

/** A running consumer, as seen by process-wide instrumentation. */
export interface RunningConsumer {
  readonly clientId: string
  readonly consumerGroup: string
  health(): Promise<ConsumerHealth>
}

/**
 * Publishing an empty array on `rocketmq-native:consumers` fills it with the running consumers of this process.
 */
const consumers = channel('rocketmq-native:consumers')

/** Registers a consumer; the returned function unregisters it. */
export function registerRunning(consumer: RunningConsumer): () => void {
  const respond = (list: unknown): void => void (list as RunningConsumer[]).push(consumer)
  consumers.subscribe(respond)
  return () => void consumers.unsubscribe(respond)
}
