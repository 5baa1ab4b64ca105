import { javaStringHash } from '../message/java-hash.js'

/**
 * The broker that a deduplication id belongs to: the one with the highest affinity, as on the gRPC port
 * (`grpc/destination.rs`). A new broker so takes only its share of the ids.
 */
export function brokerOfId(brokerNames: readonly string[], id: string): string {
  const hash = javaStringHash(id)
  let [best, highest] = ['', -1]
  for (const name of brokerNames) {
    const affinity = mix(hash ^ mix(javaStringHash(name)))
    if (affinity > highest || (affinity === highest && name > best)) [best, highest] = [name, affinity]
  }
  return best
}

/** The finalizer of MurmurHash3; unsigned. */
function mix(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}
