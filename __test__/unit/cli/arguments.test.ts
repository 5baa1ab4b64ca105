import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Command, Option } from 'commander'
import { addresses, duration, port, suggestChoices, time, whole } from '../../../ts/cli/arguments.js'

describe('the arguments of the command line', () => {
  it('are whole numbers within their limits, or refused', () => {
    assert.equal(whole(1, 10)('10'), 10)
    assert.equal(port('0'), 0)
    for (const text of ['', ' ', '1.5', '-1', '1e3', '0x10', 'ten', '65536', '99999999999999999999']) {
      assert.throws(() => port(text), /whole number from 0 to 65535/, text)
    }
  })

  it('are refused with the value that was probably meant', () => {
    assert.throws(() => port('10,911'), /Did you mean 10911\?/)
    assert.throws(() => port('1,5'), /65535\.$/)
    assert.throws(() => duration('5 Min'), /Did you mean 5m\?/)
    assert.throws(() => duration('1.5h'), /Did you mean 90m\?/)
    assert.throws(() => duration('30'), /1d\.$/)
    const command = new Command().exitOverride().configureOutput({ writeErr() {} })
    suggestChoices(command.addOption(new Option('--mode <mode>').choices(['disabled', 'enforcing'])))
    const modeOf = (text: string): unknown => command.parse(['--mode', text], { from: 'user' }).opts()['mode']
    assert.equal(modeOf('disabled'), 'disabled')
    assert.throws(() => modeOf('Enforce'), /are disabled, enforcing\. Did you mean enforcing\?/)
  })

  it('are lists of addresses, or refused', () => {
    assert.deepEqual(addresses('a:1; 10.0.0.1:9876,[::1]:3'), ['a:1', '10.0.0.1:9876', '[::1]:3'])
    assert.deepEqual(addresses('a:1;'), ['a:1'])
    for (const text of ['', 'a', 'a:', ':1', ';', 'a b:1', 'a:123456']) {
      assert.throws(() => addresses(text), /host:port/, text)
    }
  })

  it('are times, or refused', () => {
    const now = new Date(2026, 11, 31, 9, 0).getTime()
    assert.equal(time('now', now), now)
    assert.equal(time('90m', now), now - 90 * 60_000)
    assert.equal(time('08:30', now), new Date(2026, 11, 31, 8, 30).getTime())
    assert.equal(time('10:30', now), new Date(2026, 11, 30, 10, 30).getTime())
    assert.equal(time('2026-12-31', now), new Date(2026, 11, 31).getTime())
    assert.equal(time('2026-12-31T10:30Z', now), Date.UTC(2026, 11, 31, 10, 30))
    assert.equal(time('2026-12-31#10:30:00:250', now), new Date(2026, 11, 31, 10, 30, 0, 250).getTime())
    assert.equal(time('20260101103005', now), new Date(2026, 0, 1, 10, 30, 5).getTime())
    assert.equal(time('1767225600000', now), 1_767_225_600_000)
    for (const text of [
      '',
      '25:00',
      '10:61',
      'yesterday',
      '2026-13-01',
      '2026-02-31',
      '20260231000000',
      '20261301000000',
      '1767225600',
      '10',
      '5w',
      '1 m'
    ]) {
      assert.throws(() => time(text, now), /must be a time/, text)
    }
  })
})
