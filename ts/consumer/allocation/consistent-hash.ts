import { createHash } from 'node:crypto'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Hashes a string to a ring position (`common/consistenthash/HashFunction.java`): a Java `long`, as a bigint or an
 * exact number.
 */
export type HashFunction = (key: string) => number | bigint

/** One of a member's positions on the ring. */
interface VirtualNode {
  readonly hash: number | bigint
  readonly clientID: string
}

/**
 * Assigns each queue to the next member on a hash ring (`rebalance/AllocateMessageQueueConsistentHash.java`). Few
 * queues move when members join or leave, but the distribution is less even.
 *
 * @param virtualNodeCnt the number of virtual nodes per member; more nodes give a more even distribution
 * @param customHashFunction by default the first four bytes of the MD5 of the key
 * @throws InvalidArgumentError if the count is not a non-negative integer
 */
export function allocateMessageQueueConsistentHash(
  virtualNodeCnt = 10,
  customHashFunction: HashFunction = md5Hash
): AllocateMessageQueueStrategy {
  if (!Number.isSafeInteger(virtualNodeCnt) || virtualNodeCnt < 0) {
    throw new InvalidArgumentError(`virtualNodeCnt must be a non-negative integer, not ${quoted(virtualNodeCnt)}`)
  }
  return {
    name: 'CONSISTENT_HASH',
    allocate(_consumerGroup, currentCID, mqAll, cidAll) {
      if (!cidAll.includes(currentCID)) return []
      const ring = ringOf(cidAll, virtualNodeCnt, customHashFunction)
      return mqAll.filter(mq => nextOn(ring, customHashFunction(mq.toString()))?.clientID === currentCID)
    }
  }
}

/** The virtual nodes, sorted by hash (`common/consistenthash/ConsistentHashRouter.java#addNode`). */
function ringOf(cidAll: readonly string[], virtualNodeCnt: number, hashOf: HashFunction): VirtualNode[] {
  const ring = new Map<number | bigint, string>()
  const added = new Set<string>()
  for (const clientID of cidAll) {
    // Two processes with the same client id are listed twice; the second's node numbers continue after the first's.
    const existing = added.has(clientID) ? [...ring.values()].filter(each => each === clientID).length : 0
    for (let i = 0; i < virtualNodeCnt; i++) ring.set(hashOf(`${clientID}-${i + existing}`), clientID)
    added.add(clientID)
  }
  return [...ring].map(([hash, clientID]) => ({ hash, clientID })).sort((a, b) => (a.hash < b.hash ? -1 : 1))
}

/** The first node at or after a hash, wrapping around (`#routeNode`); undefined if the ring is empty. */
function nextOn(ring: readonly VirtualNode[], hash: number | bigint): VirtualNode | undefined {
  let [low, high] = [0, ring.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ring[middle]!.hash < hash) low = middle + 1
    else high = middle
  }
  return ring[low] ?? ring[0]
}

function md5Hash(key: string): number {
  return createHash('md5').update(key).digest().readUInt32BE()
}
