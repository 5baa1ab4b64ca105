/** What breaks the connections of a link while a client is sending over it. */
import type { NetworkLink } from './network-link.js'
import type { Connection } from './tcp-proxy.js'

/** `isLate`: the server gets the bytes of the broken connection after some of the next one's. */
export const LINK_FAULTS = {
  reset: { breaks: 'reset', isLate: false },
  'silent drop': { breaks: 'silence', isLate: false },
  'reset with late delivery': { breaks: 'strand', isLate: true },
  'stall with late delivery': { breaks: 'silence', isLate: true }
} as const

export type LinkFault = keyof typeof LINK_FAULTS

export interface Transfer {
  readonly link: NetworkLink
  /** About how many bytes it puts on the link. */
  readonly bytes: number
  readonly done: Promise<unknown>
}

/** Resolves with true when a further `share` of the transfer has reached the server, or with false at its end. */
export function progresses({ link, bytes, done }: Transfer, share: number): Promise<boolean> {
  return Promise.race([
    link.up.untilCarried(bytes * share).then(() => true),
    Promise.allSettled([done]).then(() => false)
  ])
}

/** Two faults fit into one transfer. */
const SHARE_PER_STAGE = 0.2

/** Breaks the connections once the transfer has got further. Returns them, or none if it has ended before. */
export async function strike(
  transfer: Transfer,
  fault: LinkFault,
  connections: () => Connection[]
): Promise<Connection[]> {
  if (!(await progresses(transfer, SHARE_PER_STAGE))) return []
  const { breaks, isLate } = LINK_FAULTS[fault]
  const broken = connections()
  for (const connection of broken) connection[breaks]()
  if (!isLate) return broken
  await progresses(transfer, SHARE_PER_STAGE)
  for (const connection of broken) connection.deliverLate()
  return broken
}
