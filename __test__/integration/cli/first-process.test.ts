/** Commands as process 1 of a container, for which Linux has no default action for a signal. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { describe, it } from 'node:test'
import { main } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

const UNSHARE = ['--user', '--map-root-user', '--pid', '--kill-child']
const skip = spawnSync('unshare', [...UNSHARE, 'true']).status !== 0 && "it needs Linux's namespaces, with unshare"

/** Sends SIGTERM once `isWaiting`, and returns the exit code and the output. */
async function terminate(words: string[], isWaiting: (output: string) => boolean): Promise<[number | null, string]> {
  const child = spawn('unshare', [...UNSHARE, process.execPath, main, ...words])
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += data.toString()))
  try {
    await until('the command waits', () => isWaiting(output))
    process.kill(Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8')), 'SIGTERM')
    await until('it has ended', () => child.exitCode !== null)
  } finally {
    child.kill('SIGKILL')
    await closed
  }
  return [child.exitCode, output]
}

describe('process 1', { skip }, () => {
  it('ends at SIGTERM while a command waits', async t => {
    let hasConnected = false
    const refusing = createServer(socket => {
      hasConnected = true
      socket.destroy()
    })
    t.after(() => refusing.close())
    await once(refusing.listen(0, '127.0.0.1'), 'listening')
    const address = `127.0.0.1:${(refusing.address() as AddressInfo).port}`
    const [code] = await terminate(['ready', address, '--wait', '1h'], () => hasConnected)
    assert.equal(code, 143)
  })

  it('still stops a broker gracefully', async () => {
    using directory = new TemporaryDirectory()
    const words = ['broker', '--port', '0', '--name-server-port', '0', '--data', directory.path]
    const [code, printed] = await terminate(words, output => output.includes('ready in'))
    assert.equal(code, 0)
    assert.match(printed, /everything is on disk/)
  })
})
