import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import type { TestContext } from 'node:test'

/** Skips the test if promtool is not installed, unless REQUIRE_PROMTOOL is set. */
export function promtool(t: TestContext, ...args: string[]): void {
  const { error, status, stdout, stderr } = spawnSync('promtool', args, { encoding: 'utf8' })
  if (error !== undefined && !process.env['REQUIRE_PROMTOOL']) return t.skip('promtool is not installed')
  assert.ifError(error)
  assert.equal(status, 0, stdout + stderr)
}
