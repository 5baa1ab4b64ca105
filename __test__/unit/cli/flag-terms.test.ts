import assert from 'node:assert/strict'
import { it } from 'node:test'
import { withFlagTerms } from '../../../ts/cli/flag-terms.js'

it('an error names the flag in place of the option', () => {
  for (const [error, shown] of [
    ['(if it requires TLS, set the option tls)', '(if it requires TLS, set the option --tls)'],
    ['see the option tls.ca.', 'see the option --tls-ca.'],
    ['set the options tls.cert and tls.key', 'set the options --tls-cert and --tls-key'],
    ['a already has a group G; use update()', 'a already has a group G; use groups update'],
    ['check the option namesrvAddr', 'check NAMESRV_ADDR']
  ]) {
    assert.equal(withFlagTerms(error!, 'NAMESRV_ADDR'), shown)
  }
})

it("an error keeps a user's names, and options that have no flag", () => {
  for (const error of ['the content of tls.key is no key', 'topic tunnel does not exist', 'option tls.ciphers']) {
    assert.equal(withFlagTerms(error, undefined), error)
  }
})
