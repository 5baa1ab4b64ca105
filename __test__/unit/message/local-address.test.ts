import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Interfaces, localAddress } from '../../../ts/message/local-address.js'

/** A table as `os.networkInterfaces()` gives it: in the order in which interfaces were made. */
function table(interfaces: Record<string, readonly string[]>): Interfaces {
  return Object.fromEntries(
    Object.entries({ lo: ['127.0.0.1', '::1'], ...interfaces }).map(([name, addresses]) => [
      name,
      addresses.map(address => {
        const common = { address, netmask: '', mac: '', internal: name === 'lo', cidr: null }
        return address.includes(':') ? { ...common, family: 'IPv6', scopeid: 0 } : { ...common, family: 'IPv4' }
      })
    ])
  )
}

const isLeftOut = (name: string): boolean => ['docker0', 'virbr0', 'wg0'].includes(name)

describe('the address of this machine', () => {
  // What Java's NetworkUtil chooses on a host with these interfaces.
  const cases: [what: string, chosen: string, interfaces: Record<string, readonly string[]>][] = [
    ['is not that of a bridge', '192.168.1.5', { docker0: ['172.17.0.1'], eth0: ['192.168.1.5'] }],
    ['is not that of a bridge made later', '10.0.0.5', { eth0: ['10.0.0.5'], 'docker0:1': ['172.17.0.1'] }],
    ['is not that of a tunnel', '10.0.0.5', { eth0: ['10.0.0.5'], wg0: ['8.8.8.8'] }],
    ['is a public one before private ones', '203.0.113.7', { eth0: ['10.0.0.5'], eth1: ['203.0.113.7'] }],
    ['is private up to 172.31', '172.32.0.1', { eth0: ['172.16.0.1'], eth1: ['172.31.0.1'], eth2: ['172.32.0.1'] }],
    ['is the first private one', '10.0.0.5', { eth0: ['10.0.0.5', '10.0.0.6'], 'flannel.1': ['10.244.3.0'] }],
    ['is IPv4 before IPv6', '192.168.1.5', { eth0: ['2001:db8::5', '192.168.1.5'] }],
    ['is no link-local IPv6 if there is another', '2001:db8::5', { eth0: ['fe80::1', '2001:db8::5', 'fec0::1'] }],
    ['is a link-local one before the loopback', 'fe80::1', { eth0: ['fe80::1'] }],
    ['is that of a bridge where there is no other', '192.168.1.9', { virbr0: ['192.168.1.9'] }],
    ['is the loopback at last', '127.0.0.1', {}]
  ]
  for (const [what, chosen, interfaces] of cases) {
    it(what, () => assert.equal(localAddress(table(interfaces), isLeftOut), chosen))
  }

  it('is not that of a tunnel or bridge that only its name gives away', () => {
    for (const name of ['utun3', 'ppp0', 'bridge100', 'OpenVPN Wintun', 'vEthernet (WSL)']) {
      assert.equal(localAddress(table({ [name]: ['100.64.0.7'], en0: ['192.168.1.5'] })), '192.168.1.5', name)
    }
  })

  it('is found on this machine', () => assert.match(localAddress(), /^[\d.]+$|:/))
})
