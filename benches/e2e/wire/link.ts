/** A link of 1 Gbit/s in each direction, which the kernel makes of the loopback of a new network namespace. */
import { execFileSync } from 'node:child_process'

const INSIDE = 'ROCKETMQ_BENCH_BEHIND_LINK'
const TO_SERVER = 10
const TO_CLIENT = 20

const direction = (id: number) => [
  `tc class add dev lo parent 1: classid 1:${id} htb rate 1gbit burst 256k cburst 256k quantum 65536`,
  // Larger than the buffers of the sockets, so that no packet is lost.
  `tc qdisc add dev lo parent 1:${id} handle ${id}: bfifo limit 32m`
]

const SET_UP = [
  // As on Ethernet, so that the headers of packets take their share.
  'ip link set lo mtu 1500 up',
  `tc qdisc add dev lo root handle 1: htb default ${TO_CLIENT}`,
  ...direction(TO_SERVER),
  ...direction(TO_CLIENT),
  // Servers listen below port 32768, and the ports of clients begin there.
  `tc filter add dev lo parent 1: protocol ip u32 match ip dport 0 0x8000 flowid 1:${TO_SERVER}`
]

export const isBehindLink = (): boolean => INSIDE in process.env

/**
 * Runs its further arguments behind the link. Only the shell inside the namespace changes a device, so the machine's
 * are safe.
 */
export const BEHIND_LINK = [
  'unshare',
  '--map-root-user',
  '--net',
  'sh',
  '-ec',
  ['PATH="$PATH:/usr/sbin:/sbin"', ...SET_UP, `export ${INSIDE}=1`, 'exec "$@"'].join('\n'),
  'sh'
] as const

/** What the link has carried so far, with the headers of packets. */
export function carriedBytes(): { toServer: number; toClient: number } {
  const json = execFileSync('tc', ['-statistics', '-json', 'qdisc', 'show', 'dev', 'lo'], { encoding: 'utf8' })
  const queues = JSON.parse(json) as { handle: string; bytes: number }[]
  const bytesOf = (id: number) => queues.find(({ handle }) => handle === `${id}:`)!.bytes
  return { toServer: bytesOf(TO_SERVER), toClient: bytesOf(TO_CLIENT) }
}
