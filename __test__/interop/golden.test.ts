/** The golden bytes of the Rust tests are still what Apache's classes make. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { javaOutput } from './helpers/java-program.js'

function textFiles(directory: string): string[] {
  return readdirSync(directory)
    .filter(name => name.endsWith('.txt'))
    .sort()
}

it("GoldenGenerator.java makes the golden files that are checked in, from Apache's classes", async () => {
  using directory = new TemporaryDirectory()
  const golden = join(directory.path, 'golden')
  mkdirSync(golden)
  await javaOutput('GoldenGenerator', golden)
  const checkedIn = join(repositoryRoot(), 'crates', 'testkit', 'golden')
  assert.deepEqual(textFiles(golden), textFiles(checkedIn))
  for (const name of textFiles(golden)) {
    assert.equal(readFileSync(join(golden, name), 'utf8'), readFileSync(join(checkedIn, name), 'utf8'), name)
  }
})
