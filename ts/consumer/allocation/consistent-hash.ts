import { createHash } from 'node:crypto'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Gives a text its place on the ring (`common/consistenthash/HashFunction.java`): a `long` of Java, as a bigint or an
 * exact number.
 */
export type HashFunction = (key: string) => number | bigint

/** A member at one of its places on the ring. */
interface VirtualNode {
  readonly hash: number | bigint
  readonly clientID: string
}

/**
 * Gives each queue to the member that is next on a ring of hashes
 * (`rebalance/AllocateMessageQueueConsistentHash.java`). When members come and go, few queues change hands. The shares
 * are less even.
 *
 * @param virtualNodeCnt how many places each member has on the ring; more places make the shares more even
 * @param customHashFunction by default the first four bytes of the MD5 of the text
 * @throws InvalidArgumentError if the number is not a whole number from 0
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

/** The members at their places, in the order of these (`common/consistenthash/ConsistentHashRouter.java#addNode`). */
function ringOf(cidAll: readonly string[], virtualNodeCnt: number, hashOf: HashFunction): VirtualNode[] {
  const ring = new Map<number | bigint, string>()
  const added = new Set<string>()
  for (const clientID of cidAll) {
    // Two processes with one client id are in the list twice; the second has the numbers behind those of the first.
    const existing = added.has(clientID) ? [...ring.values()].filter(each => each === clientID).length : 0
    for (let i = 0; i < virtualNodeCnt; i++) ring.set(hashOf(`${clientID}-${i + existing}`), clientID)
    added.add(clientID)
  }
  return [...ring].map(([hash, clientID]) => ({ hash, clientID })).sort((a, b) => (a.hash < b.hash ? -1 : 1))
}

/** The first place from a hash on, round the ring (`#routeNode`); undefined when it is empty. */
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
