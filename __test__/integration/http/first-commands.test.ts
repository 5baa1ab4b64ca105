/** The commands with which the gateway's page begins. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { promisify } from 'node:util'
import { Admin } from '../../../ts/index.js'
import { Cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

const skip = process.platform === 'win32' && 'they are for a POSIX shell'

it("the manual's five commands go from nothing to an acknowledged message", { skip }, async () => {
  const page = readFileSync(join(repositoryRoot(), 'docs', 'develop', 'http.md'), 'utf8')
  const [commands, batch] = [...page.matchAll(/^```sh\n(.*?)\n```/gms)].map(([, block]) => block!)
  const [start, ...others] = commands!.split('\n')
  assert.equal(others.length, 4)

  using directory = new TemporaryDirectory()
  const words = start!.replace('npx rocketmq-native ', '').replace('9878', '0').split(' ')
  await using broker = new Cli([
    ...words,
    '--port',
    '0',
    '--name-server-port',
    '0',
    '--data',
    join(directory.path, 'data')
  ])
  const { nameServer } = await broker.untilServing()
  const url = await until('it serves HTTP', () => /gateway +(\S+)/.exec(broker.stdout)?.[1])
  const script = [...others, batch].join('\n').replace('http://127.0.0.1:9878', url)
  const options = { cwd: directory.path, env: { ...process.env, no_proxy: '*' } }
  const { stdout } = await promisify(execFile)('sh', ['-ec', script], options)
  assert.match(stdout, /^\{"status":201.*"ack":\[\{"status":200\}\].*"stored":2/)

  const [received] = JSON.parse(readFileSync(join(directory.path, 'received.json'), 'utf8')).messages
  assert.deepEqual([received.body, received.tags], ['{"id":7}', 'paid'])
  await using admin = new Admin({ namesrvAddr: nameServer })
  await admin.start()
  const [status] = await admin.messages.status('Orders', { key: 'order-7' }, { group: 'billing' })
  assert.equal(status!.state, 'done')
})
