import { javaStringHash } from '../message/java-hash.js'
import type { MessageQueue } from '../message/message-queue.js'

/**
 * The queue of a lite topic: the one that Apache's proxy and the gRPC port (`grpc/destination.rs`) select for the same
 * name.
 */
export function queueOfLiteTopic(queues: readonly MessageQueue[], name: string): MessageQueue {
  return queues[consistentHash(javaStringHash(name), queues.length)]!
}

/** Guava's `Hashing.consistentHash`. */
export function consistentHash(hash: number, buckets: number): number {
  let state = BigInt(hash)
  for (let bucket = 0; ;) {
    state = BigInt.asUintN(64, state * 2_862_933_555_777_941_757n + 1n)
    const next = Math.trunc((bucket + 1) / (((Number(state >> 33n) + 1) | 0) / 2 ** 31))
    if (next < 0 || next >= buckets) return bucket
    bucket = next
  }
}
