import { existsSync, readFileSync } from 'node:fs'
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os'

/** Interfaces with their addresses, as `os.networkInterfaces()` returns them. */
export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>

/**
 * This machine's address (`common/utils/NetworkUtil.java#getLocalInetAddress`). It skips tunnels and bridges (Docker's
 * has the same address on every host), and prefers public to private addresses, and IPv4 to IPv6.
 *
 * @param interfaces and `isLeftOut`, which detects bridges and tunnels: for tests
 */
export function localAddress(interfaces: Interfaces = networkInterfaces(), isLeftOut = knownBridgeOrTunnel): string {
  // Java lists them in reverse order.
  const names = Object.keys(interfaces).toReversed()
  const own = names.filter(name => !isLeftOut(name.split(':', 1)[0]!))
  // If there are no others, Java uses the host name's address, which is usually one of these.
  return chosen(interfaces, own) ?? chosen(interfaces, names) ?? '127.0.0.1'
}

function chosen(interfaces: Interfaces, names: readonly string[]): string | undefined {
  const found = names.flatMap(name => interfaces[name]!.toReversed()).filter(({ internal }) => !internal)
  const v4 = found.filter(({ family }) => family === 'IPv4').map(({ address }) => address)
  const v6 = found.filter(({ family }) => family === 'IPv6').map(({ address }) => address)
  return (
    v4.find(address => !PRIVATE_V4.test(address)) ?? v4.at(-1) ?? v6.find(address => !LOCAL_V6.test(address)) ?? v6[0]
  )
}

/** `common/UtilAll.java#isInternalIP` and `#isInternalV6IP`. */
const PRIVATE_V4 = /^(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01]))\./
const LOCAL_V6 = /^fe[89a-f]/i

const IFF_POINTOPOINT = 0x10
/** Their usual names, for macOS, Windows and sandboxes, which have no /sys. */
const BRIDGE_OR_TUNNEL =
  /^(?:docker|br-|(?:u?tun|ppp|ipsec|wg|bridge|virbr|vmnet)\d|tailscale|vEthernet \((?:WSL|Default Switch))|vpn|wireguard/i

/** Caches {@link isBridgeOrTunnel}: some services create a client per job, and an interface's kind does not change. */
const bridgesAndTunnels = new Map<string, boolean>()

function knownBridgeOrTunnel(name: string): boolean {
  let known = bridgesAndTunnels.get(name)
  if (known === undefined) bridgesAndTunnels.set(name, (known = isBridgeOrTunnel(name)))
  return known
}

function isBridgeOrTunnel(name: string): boolean {
  if (BRIDGE_OR_TUNNEL.test(name)) return true
  try {
    // Under `node --permission`, `existsSync()` throws too.
    if (existsSync(`/sys/class/net/${name}/bridge`)) return true
    return (Number(readFileSync(`/sys/class/net/${name}/flags`, 'utf8')) & IFF_POINTOPOINT) !== 0
  } catch {
    return false
  }
}

/** The 4 or 16 bytes of a textual IP address; an IPv6 address may end as an IPv4 address (`::ffff:10.0.0.1`). */
export function ipBytes(address: string): Buffer {
  const v4At = address.lastIndexOf(':') + 1
  if (v4At > 0 && address.includes('.', v4At)) {
    const [a = 0, b = 0, c = 0, d = 0] = address.slice(v4At).split('.').map(Number)
    const groups = [a * 256 + b, c * 256 + d].map(group => group.toString(16))
    return ipBytes(address.slice(0, v4At) + groups.join(':'))
  }
  if (!address.includes(':')) return Buffer.from(address.split('.').map(Number))
  const [head = '', tail = ''] = address.split('::')
  const before = head === '' ? [] : head.split(':')
  const after = tail === '' ? [] : tail.split(':')
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => '0')
  const bytes = Buffer.alloc(16)
  for (const [i, group] of [...before, ...zeros, ...after].entries()) bytes.writeUInt16BE(parseInt(group, 16), i * 2)
  return bytes
}

/** The text of 4 or 16 bytes of an IP address; IPv6 in its long form, as Java prints it. */
export function ipText(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join('.')
  const groups: string[] = []
  for (let i = 0; i < bytes.length; i += 2) groups.push(((bytes[i]! << 8) | bytes[i + 1]!).toString(16))
  return groups.join(':')
}
