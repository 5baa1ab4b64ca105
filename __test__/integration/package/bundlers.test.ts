/** An application that is bundled with this package. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { type BuildOptions, type Plugin, build } from 'esbuild'
import { TemporaryDirectory } from '../../support/owned.js'
import { USER_ENV, copyPackage } from '../../support/package-copy.js'
import { repositoryRoot } from '../../support/repository.js'

const APPLICATION = `
import { Producer, startServer } from 'rocketmq-native'
startServer().then(async server => {
  const producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'g', sendMsgTimeout: 30_000 })
  await producer.start()
  console.log((await producer.send({ topic: 'Bundled', body: 'x' })).sendStatus)
  await producer.shutdown()
  await server.shutdown()
})`

describe('an application bundled by esbuild', () => {
  const directory = new TemporaryDirectory()

  before(() => {
    const copy = join(directory.path, 'node_modules', 'rocketmq-native')
    copyPackage(copy)
    symlinkSync(join(repositoryRoot(), 'node_modules'), join(copy, 'node_modules'), 'junction')
    writeFileSync(join(directory.path, 'app.mjs'), APPLICATION)
  })
  after(() => directory[Symbol.dispose]())

  async function bundleAndRun(options: BuildOptions) {
    const outfile = join(directory.path, 'out', options.format === 'esm' ? 'app.mjs' : 'app.cjs')
    const entryPoints = [join(directory.path, 'app.mjs')]
    await build({ entryPoints, outfile, bundle: true, platform: 'node', logLevel: 'silent', ...options })
    return (await promisify(execFile)(process.execPath, [outfile], { env: USER_ENV })).stdout
  }

  it('names the bundler setting when the addon is left out, or emitted as an asset', async () => {
    for (const options of [{ external: ['*.node'] }, { loader: { '.node': 'file' } }] satisfies BuildOptions[]) {
      await assert.rejects(bundleAndRun(options), ({ stderr }: { stderr: string }) => {
        const message = /^Error: .*/m.exec(stderr)![0]
        assert.match(message, /was bundled .*--external:rocketmq-native.*externals.*serverExternalPackages/)
        assert.doesNotMatch(message, /Rust/)
        return true
      })
    }
  })

  it('runs with that setting, as CommonJS and as an ES module', async () => {
    for (const format of ['cjs', 'esm'] as const) {
      assert.equal(await bundleAndRun({ format, external: ['rocketmq-native'] }), 'SEND_OK\n')
    }
  })

  it('runs when the addon is copied beside the bundle, and needs no optional peer', async () => {
    const { peerDependenciesMeta } = JSON.parse(readFileSync(join(repositoryRoot(), 'package.json'), 'utf8'))
    const peers: string[] = []
    const notePeer = ({ path }: { path: string }): undefined => void (path in peerDependenciesMeta && peers.push(path))
    const plugin: Plugin = { name: 'peers', setup: ({ onResolve }) => onResolve({ filter: /./ }, notePeer) }
    assert.equal(await bundleAndRun({ loader: { '.node': 'copy' }, plugins: [plugin] }), 'SEND_OK\n')
    assert.deepEqual(peers, [])
  })
})
