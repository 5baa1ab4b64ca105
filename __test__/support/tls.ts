import { join } from 'node:path'
import { repositoryRoot } from './repository.js'

/** The path of a file of __test__/fixtures/tls. */
export function tlsFixture(name: string): string {
  return join(repositoryRoot(), '__test__', 'fixtures', 'tls', name)
}
