/** What a program reads when it loads the built package. It is counted, not timed, so that a busy machine passes. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'

/** Built-in modules that Node.js has loaded before a program starts, or that take a fraction of a millisecond. */
const CHEAP_BUILT_INS = new Set(
  'async_hooks buffer diagnostics_channel events fs os path process timers timers/promises util util/types'.split(' ')
)

/** Prints what has been loaded when the process ends. */
const RECORDER = `
const Module = require('node:module')
const { writeSync } = require('node:fs')
const preloaded = new Set(Object.keys(require.cache))
const builtIns = new Set()
const original = Module.prototype.require
Module.prototype.require = function (id) {
  if (Module.isBuiltin(id)) builtIns.add(id.replace('node:', ''))
  return original.call(this, id)
}
// What an ES module such as commander imports passes neither require() nor its cache.
const imported = new Set()
Module.registerHooks({
  resolve(id, context, next) {
    const resolved = next(id, context)
    if (!context.conditions.includes('import') || !context.parentURL?.includes('/node_modules/')) return resolved
    if (Module.isBuiltin(id)) builtIns.add(id.replace('node:', ''))
    else imported.add(resolved.url)
    return resolved
  }
})
const modules = []
const bundle = require('./dist/bundle.js')
for (const [id, define] of Object.entries(bundle)) bundle[id] = (...given) => (modules.push(id), define(...given))
const files = () => [...Object.keys(require.cache).filter(file => !preloaded.has(file)), ...imported]
process.on('exit', () => writeSync(1, JSON.stringify({ files: files(), modules, builtIns: [...builtIns] })))
`

interface Budget {
  /** All files, with the addon and the dependencies. */
  readonly files: number
  /** The modules of the library that have run. */
  readonly modules: number
  /** Those that are not cheap. */
  readonly builtIns: readonly string[]
}

async function run(program: string, ...flags: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [...flags, '-e', program], { cwd: repositoryRoot() })).stdout
}

async function assertLoadsWithin(program: string, budget: Budget): Promise<Record<'files' | 'modules', string[]>> {
  const lastLine = (await run(`${RECORDER};${program}`)).split('\n').at(-1)!
  const { files, modules, builtIns } = JSON.parse(lastLine) as Record<'files' | 'modules' | 'builtIns', string[]>
  assert.ok(modules.length > 0, 'the program loads the package')
  assert.ok(files.length <= budget.files, `${files.length} files are loaded:\n${files.join('\n')}`)
  assert.ok(modules.length <= budget.modules, `${modules.length} modules have run: ${modules.join(' ')}`)
  assert.deepEqual(builtIns.filter(name => !CHEAP_BUILT_INS.has(name)).sort(), budget.builtIns)
  return { files, modules }
}

describe('loading the package', () => {
  it('reads one bundle and the addon for `require`', async () => {
    const budget = { files: 8, modules: 3, builtIns: ['perf_hooks'] }
    const { files } = await assertLoadsWithin(`require('rocketmq-native')`, budget)
    assert.ok(files.some(file => file.endsWith('.node')))
  })

  it('runs no consumers, servers or administration for a producer', async () => {
    const budget = { files: 8, modules: 210, builtIns: ['perf_hooks', 'stream'] }
    const { modules } = await assertLoadsWithin(`require('rocketmq-native').Producer`, budget)
    const unneeded = modules.filter(id => /^(consumer|server|store|admin|cluster)\//.test(id))
    assert.deepEqual(unneeded, [])
  })

  it('leaves the inner parts of consumers and of `Admin` for later with `import`', async () => {
    const budget = { files: 8, modules: 290, builtIns: ['perf_hooks', 'stream'] }
    await assertLoadsWithin(`import('rocketmq-native')`, budget)
  })

  it('loads neither the clients nor the addon before a command runs', async () => {
    const program = `process.argv.push('--version'); require('./dist/cli/main.js')`
    const builtIns = [
      'child_process',
      'perf_hooks',
      'readline/promises',
      'stream',
      'stream/consumers',
      'stream/promises'
    ]
    const { files } = await assertLoadsWithin(program, { files: 15, modules: 80, builtIns })
    assert.ok(!files.some(file => file.endsWith('.node')))
  })

  it('gives all entry points the same classes', async () => {
    const program = `
      const entries = ['rocketmq-native', 'rocketmq-native/threads']
      Promise.all([...entries.map(require), ...entries.map(name => import(name))]).then(all =>
        console.log(new Set(all.map(entry => entry.NonRetryableError.prototype)).size))`
    assert.equal(await run(program), '1\n')
  })

  it('lets a program require its own ES module that re-exports an entry point', async () => {
    using directory = new TemporaryDirectory()
    for (const entry of ['index', 'nestjs', 'opentelemetry', 'threads']) {
      const file = join(directory.path, `${entry}.mjs`)
      const url = pathToFileURL(join(repositoryRoot(), 'loader', `${entry}.mjs`))
      writeFileSync(file, `export * from '${url}'\nexport const own = 'kept'`)
      assert.equal(await run(`console.log(require(${JSON.stringify(file)}).own)`), 'kept\n', entry)
    }
  })

  it("can be linked with `node:vm`, as by Vitest's pools vmThreads and vmForks", async () => {
    const program = `
      function load(file) {
        if (file.endsWith('.mjs')) return new vm.SourceTextModule(fs.readFileSync(file, 'utf8'), { identifier: file })
        const entries = Object.entries(require(file))
        return new vm.SyntheticModule(entries.map(([name]) => name), function () {
          for (const [name, value] of entries) this.setExport(name, value)
        })
      }
      const entry = load(path.resolve('loader/index.mjs'))
      entry.link((name, from) => load(path.join(from.identifier, '..', name)))
        .then(() => entry.evaluate())
        .then(() => console.log(typeof entry.namespace.Producer))`
    assert.equal(await run(program, '--experimental-vm-modules'), 'function\n')
  })

  it('keeps one copy of each class if the module cache is cleared before a first use, as by Jest', async () => {
    const program = `
      const rocketmq = require('rocketmq-native')
      const { ConfigError } = rocketmq
      for (const file of Object.keys(require.cache)) if (!file.endsWith('.node')) delete require.cache[file]
      try { new rocketmq.PushConsumer({ unknown: 1 }) } catch (error) { console.log(error instanceof ConfigError) }`
    assert.equal(await run(program), 'true\n')
  })

  it('reads none of its files after the import, so that they may be replaced or out of reach', async () => {
    const program = `
      const rocketmq = require('rocketmq-native')
      const before = new Set(Object.keys(require.cache))
      const [bundle, load] = [require('./dist/bundle.js'), require('./dist/load.js')]
      for (const id of Object.keys(bundle)) load(bundle, id)
      for (const name of Object.keys(rocketmq)) rocketmq[name]
      console.log(Object.keys(require.cache).filter(file => !before.has(file)))`
    assert.equal(await run(program), '[]\n')
  })

  it('keeps real timers if fake ones are installed before the first use of an export', async () => {
    const program = `
      const rocketmq = require('rocketmq-native')
      const timers = require('node:timers')
      timers.setTimeout = timers.setInterval = () => { throw new Error('a fake timer was called') }
      rocketmq.startServer().then(async server => {
        const namesrvAddr = server.nameServerAddress
        const producer = new rocketmq.Producer({ namesrvAddr, producerGroup: 'g', sendMsgTimeout: 30_000 })
        await producer.start()
        console.log((await producer.send({ topic: 'T', body: 'x' })).sendStatus)
        await producer.shutdown()
        await server.shutdown()
      })`
    assert.equal(await run(program), 'SEND_OK\n')
  })

  it('keeps the names of classes and functions, for stack traces', async () => {
    const program = `
      const rocketmq = require('rocketmq-native')
      const isRenamed = name => typeof rocketmq[name] === 'function' && rocketmq[name].name !== name
      console.log(JSON.stringify(Object.keys(rocketmq).filter(isRenamed)))
      try { new rocketmq.Producer({ unknown: 1 }) } catch (error) { console.log(error.stack) }`
    assert.match(await run(program), /^\[\]\nConfigError: .* at readOptions .* at new Producer /s)
  })
})
