import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { hasAttempt } from '../../../../ts/consumer/config/attempts.js'
import type { MessageExt } from '../../../../ts/index.js'
import { repositoryRoot } from '../../../support/repository.js'

it('the client agrees with the table of attempts, as the broker does', () => {
  const rows = JSON.parse(readFileSync(join(repositoryRoot(), '__test__/fixtures/attempts.json'), 'utf8'))
  assert.ok(rows.length > 0)
  for (const { topic, count, maxRetries, ...expected } of rows) {
    const stored = { storedTopic: topic, reconsumeTimes: count, redeliveries: 0, getProperty: () => undefined }
    // A real message needs a stored record, and `hasAttempt` reads only these members.
    const has = (delivery: 'current' | 'next') => hasAttempt(stored as unknown as MessageExt, maxRetries, delivery)
    assert.deepEqual(
      { isDelivered: has('current'), isRetried: has('next') },
      expected,
      `${topic} ${count} ${maxRetries}`
    )
  }
})
