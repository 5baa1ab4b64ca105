import { channel } from 'node:diagnostics_channel'
import type { ConsumerHealth } from './health.js'

/** A consumer that runs, for those who watch over all of a process. */
export interface RunningConsumer {
  readonly clientId: string
  readonly consumerGroup: string
  health(): Promise<ConsumerHealth>
}

/**
 * Whoever publishes an empty list on `rocketmq-native:consumers` finds the running consumers of this process in it afterwards.
 */
const consumers = channel('rocketmq-native:consumers')

/** Has a consumer found until the function that is returned is called. */
export function registerRunning(consumer: RunningConsumer): () => void {
  const answer = (list: unknown): void => void (list as RunningConsumer[]).push(consumer)
  consumers.subscribe(answer)
  return () => void consumers.unsubscribe(answer)
}
