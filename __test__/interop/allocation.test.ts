/** Who gets which queue must be the same in Java and here, or members of one group read queues twice and others never. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { compareAllocations } from '../support/allocations.js'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { javaOutput } from './helpers/java-program.js'

it("shares out queues as Apache's strategies do, whatever queues and members there are", async () => {
  using home = new TemporaryDirectory()
  const made = join(home.path, 'allocations.jsonl')
  await javaOutput('AllocationGolden', '1000', made)
  const golden = readFileSync(made, 'utf8')
  assert.ok(compareAllocations(golden) > 10_000)
  const kept = readFileSync(join(repositoryRoot(), '__test__', 'fixtures', 'allocations.jsonl'), 'utf8')
  assert.ok(golden.startsWith(kept), 'the golden file is the beginning of it')
})
