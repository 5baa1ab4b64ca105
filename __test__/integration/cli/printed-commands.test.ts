/** The commands that the broker prints, typed into this system's shell: sh or cmd.exe. */
import assert from 'node:assert/strict'
import { exec } from 'node:child_process'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { cli, main } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'

const ANY_PORTS = ['--port', '0', '--name-server-port', '0']

async function type(...commands: string[]): Promise<string> {
  const line = commands.join(' && ').replace('npx rocketmq-native', `"${process.execPath}" "${main}"`)
  return (await promisify(exec)(line)).stdout
}

describe('the banner of rocketmq-native broker', () => {
  it('has a command that sends', async () => {
    using directory = new TemporaryDirectory()
    await using broker = cli('broker', ...ANY_PORTS, '--data', directory.path)
    await broker.untilServing()
    assert.match(await type(/npx .*/.exec(broker.stdout)![0]), /SEND_OK/)
  })

  it('has commands that send with --secure, whatever the name of the directory', async () => {
    using directory = new TemporaryDirectory()
    await using broker = cli('broker', ...ANY_PORTS, '--secure', '--data', join(directory.path, "Zoë's 数据 (1)"))
    await broker.untilServing()
    const [, setVariables] = /^ {2}try +(?:cmd\.exe: +)?(.*?)(?: {2}# .*)?$/m.exec(broker.stdout)!
    assert.match(await type(setVariables!, /npx .*/.exec(broker.stdout)![0]), /SEND_OK/)
  })

  it('ends with a clean stop at Ctrl-Break', { skip: process.platform !== 'win32' }, async () => {
    using directory = new TemporaryDirectory()
    await using broker = cli('broker', ...ANY_PORTS, '--data', directory.path)
    await broker.untilServing()
    assert.equal(await broker.interrupt('SIGBREAK'), 0)
    assert.match(broker.stdout, /everything is on disk\n$/)
  })
})
