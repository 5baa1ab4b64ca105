/** Runs scripts/test.mjs with this program's arguments while the shared Apache servers are up. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { repositoryRoot } from './repository.js'
import { SHARED_PORTS, sharedApache } from './shared-apache.js'

async function main(): Promise<void> {
  const servers = await sharedApache()
  const env = { ...process.env, [SHARED_PORTS]: servers.map(({ port }) => port).join(',') }
  const command = [join(repositoryRoot, 'scripts', 'test.mjs'), ...process.argv.slice(2)]
  const [status] = (await once(spawn(process.execPath, command, { env, stdio: 'inherit' }), 'exit')) as [number | null]
  for (const server of servers) await server[Symbol.asyncDispose]()
  process.exitCode = status ?? 1
}

void main()
