import { channel } from 'node:diagnostics_channel'
import type { ConsumerHealth } from './health.js'

/** A consumer that runs, as process-wide instrumentation sees it. */
export interface RunningConsumer {
  readonly clientId: string
  readonly consumerGroup: string
  health(): Promise<ConsumerHealth>
}

/**
 * Whoever publishes an empty list on `rocketmq-native:consumers` finds the running consumers of this process in it afterwards.
 */
const consumers = channel('rocketmq-native:consumers')

/** Registers a consumer; the returned function unregisters it. */
export function registerRunning(consumer: RunningConsumer): () => void {
  const answer = (list: unknown): void => void (list as RunningConsumer[]).push(consumer)
  consumers.subscribe(answer)
  return () => void consumers.unsubscribe(answer)
}
