import assert from 'node:assert/strict'
import { it } from 'node:test'
import { pagesOfManual } from '../helpers/documented-scene.js'

it('the manual never shuts clients down together, because a running handler may still use a producer', () => {
  const together = /Promise\.all\w*\(\[[^\]]*\.shutdown\(\)/
  const pages = pagesOfManual().flatMap(({ page, text }) => (together.test(text) ? page : []))
  assert.deepEqual(pages, [])
})
