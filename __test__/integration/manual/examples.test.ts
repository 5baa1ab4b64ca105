/** The programs in examples/: the commands on their pages work, and print what the pages show. */
import assert from 'node:assert/strict'
import { exec, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { startServer } from '../../../ts/index.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'

/** A command, and the output behind it, if the page shows that. */
const COMMAND = /```sh\n(npx [^\n]+)\n```(?:\n\n```text\n(.*?)```)?/gs

const pages = readdirSync(join(repositoryRoot(), 'examples'), { recursive: true, encoding: 'utf8' })
  .filter(name => name.endsWith('README.md'))
  .map(name => readFileSync(join(repositoryRoot(), 'examples', name), 'utf8'))

/** Runs a command as a reader does. Without its context a runner of tests knows that it is not a test itself. */
async function run(command: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
  const options = { cwd: repositoryRoot(), env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...env } }
  return (await promisify(exec)(command, options)).stdout
}

/** Clients print side by side, in any order. */
const sorted = (text: string): string[] => text.split('\n').sort()

describe('the examples', { concurrency: 2 }, () => {
  for (const [, command, shown] of pages.flatMap(page => [...page.matchAll(COMMAND)])) {
    it(`${command} does what its page says`, async () => {
      const printed = await run(command!)
      if (shown === undefined) assert.match(printed, /pass 1\b|1 passed\b/)
      else assert.deepEqual(sorted(printed), sorted(shown))
    })
  }

  it('have no error of types', async () => void (await run('npx tsc -p examples')))

  it('use the cluster that NAMESRV_ADDR names; the import keeps what is in quotes', async () => {
    await using server = await startServer()
    await run('npx tsx examples/csv-import/main.mts', { NAMESRV_ADDR: server.nameServerAddress })
    await using consumer = await TestConsumer.start(server, { topic: 'Products' })
    const products = await consumer.untilReceived(5)
    assert.deepEqual(products.find(({ keys }) => keys === 'C-001')?.json(), {
      sku: 'C-001',
      name: 'Café crème',
      price: '5.60',
      description: 'Mild\r\nRoasted in Zürich'
    })
  })

  it('stop well at SIGTERM: the order service leaves with the broker what has to be tried again', async t => {
    if (process.platform === 'win32') return t.skip('Windows has no SIGTERM')
    await using server = await startServer({ clock: 'virtual' }) // the next attempt never comes
    const env = { ...process.env, NAMESRV_ADDR: server.nameServerAddress }
    const service = spawn(process.execPath, ['--import', 'tsx', 'examples/order-service/main.mts'], {
      cwd: repositoryRoot(),
      env
    })
    let printed = ''
    service.stdout.setEncoding('utf8').on('data', (text: string) => {
      printed += text
      if (text.includes('order 3: charged')) service.kill('SIGTERM')
    })
    const [exitCode] = await once(service, 'close')
    assert.equal(exitCode, 0)
    assert.match(printed, /stopping\n$/)
    assert.doesNotMatch(printed, /order 2: charged/)
  })
})
