/** The server on a machine without `/proc` and `/sys`, as macOS is. A mount namespace hides them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { repositoryRoot } from '../../support/repository.js'

function hidden(...command: string[]) {
  const script = 'mount -t tmpfs none /proc && mount -t tmpfs none /sys && exec env -u HOSTNAME "$@"'
  return spawnSync('unshare', ['-rm', 'sh', '-c', script, 'sh', ...command], { encoding: 'utf8', timeout: 60_000 })
}

// A Node.js with shared libraries of its own may need `/proc` to find them.
const skip = hidden(process.execPath, '-e', '').status !== 0 && 'it needs mount namespaces, and a Node.js that starts'

it('a broker has the name of its host', { skip }, () => {
  const program = `(async () => {
    const { Admin, startServer } = require(${JSON.stringify(join(repositoryRoot(), 'dist', 'index.js'))})
    const server = await startServer()
    const admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    console.log((await admin.topics.route('TBW102')).brokerDatas[0].brokerName)
    await admin.shutdown()
    await server.shutdown()
  })()`
  const { stdout, stderr } = hidden(process.execPath, '-e', program)
  assert.equal(stdout, `${hostname()}\n`, stderr)
})
