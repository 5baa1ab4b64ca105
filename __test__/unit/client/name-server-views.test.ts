import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NameServerViews } from '../../../ts/client/name-server-views.js'
import type { Remoting } from '../../../ts/client/remoting.js'
import { timers } from '../../../ts/timers.js'

/**
 * Name servers that behave as they are named, or else list a broker for each letter of their name. A capital has left.
 */
function setUp(...all: string[]) {
  const asked: string[] = []
  async function invoke(address: string) {
    asked.push(address)
    if (address === 'hung') await new Promise(() => undefined)
    if (address === 'down') throw new Error('refused')
    const brokerAddrTable = Object.fromEntries((address.match(/[a-z]/g) ?? []).map(name => [name, {}]))
    const departedMasters = address.match(/[A-Z]/g)?.map(name => ({ brokerName: name.toLowerCase() }))
    return { code: 0, body: Buffer.from(JSON.stringify({ brokerAddrTable, departedMasters })) }
  }
  const views = new NameServerViews({ invoke } as unknown as Remoting) // The class calls only `invoke`.
  const fullerThan = (address: string, timeoutMs = 20) => {
    views.refresh(all, timeoutMs)
    return views.findFuller(address, timeoutMs)
  }
  return { asked, fullerThan }
}

it('many lookups cost one more request to each name server, and none with a single one', async t => {
  t.mock.method(timers, 'now', () => 0)
  const [alone, pair] = [setUp(''), setUp('ab', 'a')]
  await alone.fullerThan('')
  for (let n = 0; n < 10; n++) assert.equal(await pair.fullerThan('ab'), undefined)
  assert.deepEqual([alone.asked, pair.asked], [[], ['ab', 'a']])
})

it('only a name server that knows more brokers replaces another', async () => {
  assert.equal(await setUp('', 'hung', 'down', 'a').fullerThan(''), 'a')
  assert.equal(await setUp('a', 'abc', 'ab').fullerThan('a'), 'abc')
  assert.equal(await setUp('', 'down').fullerThan(''), undefined)
  assert.equal(await setUp('ab', 'ba', 'bcd').fullerThan('ab'), undefined)
})

it('a name server that remembers a broker replaces one that does not, and yields to one where it is registered', async () => {
  assert.equal(await setUp('a', 'aB').fullerThan('a'), 'aB')
  assert.equal(await setUp('aB', 'ab').fullerThan('aB'), 'ab')
})

it('a name server that hangs holds up only the first lookup', async t => {
  const { fullerThan } = setUp('a', 'hung', 'ab')
  await fullerThan('a')
  // Without timers, a wait for the server would never end.
  t.mock.method(timers, 'setTimeout', () => undefined)
  assert.equal(await fullerThan('a'), 'ab')
})
