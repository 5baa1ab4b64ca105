/** What keeps the README's two commands quick, without a test being lost. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { TemporaryDirectory } from '../../support/owned.js'
import { USER_ENV, copyPackage } from '../../support/package-copy.js'
import { repositoryRoot } from '../../support/repository.js'

const root = repositoryRoot()

function filesOf(names: string[], cwd = root): string[] {
  const program = `import('./scripts/test/suites.mjs').then(({ select }) =>
    console.log(JSON.stringify(select(process.argv.slice(1)).files)))`
  const output = execFileSync(process.execPath, ['-e', program, ...names], { cwd, encoding: 'utf8', stdio: 'pipe' })
  return (JSON.parse(output) as string[]).toSorted()
}

function copyTests(directory: string): void {
  for (const folder of ['scripts/test', '__test__/unit', '__test__/integration', '__test__/simulation']) {
    cpSync(join(root, folder), join(directory, folder), { recursive: true })
  }
}

describe('the suites', () => {
  it('have each file exactly once', () => {
    const inSuites = ['quick', 'rest', 'slow'].flatMap(suite => filesOf([suite]))
    assert.deepEqual(inSuites.toSorted(), filesOf(['unit', 'integration', 'simulation']))
  })

  it('leave a new file to the rest', () => {
    using directory = new TemporaryDirectory()
    copyTests(directory.path)
    const added = ['unit/added', 'integration/producer/added']
    for (const file of added) writeFileSync(join(directory.path, `__test__/${file}.test.ts`), '')
    assert.deepEqual(filesOf(['quick'], directory.path), filesOf(['quick']))
    assert.deepEqual(filesOf(['rest'], directory.path), [...filesOf(['rest']), ...added].toSorted())
  })

  it('name a listed file that is gone', () => {
    using directory = new TemporaryDirectory()
    copyTests(directory.path)
    rmSync(join(directory.path, '__test__/unit/heap.test.ts'))
    assert.throws(() => filesOf(['quick'], directory.path), /quick\.txt lists unit\/heap, but/)
  })

  it('lose no Rust test in a crate whose unit tests are not compiled', () => {
    const read = (file: string): string => readFileSync(join(root, 'crates', file), 'utf8')
    const crates = readdirSync(join(root, 'crates')).filter(crate =>
      /^\[lib\]\n(?:.+\n)*test = false/m.test(read(`${crate}/Cargo.toml`))
    )
    const sources = crates.flatMap(crate =>
      readdirSync(join(root, 'crates', crate, 'src'), { recursive: true, encoding: 'utf8' })
        .filter(file => file.endsWith('.rs'))
        .map(file => `${crate}/src/${file}`)
    )
    assert.notEqual(sources.length, 0)
    assert.deepEqual(
      sources.filter(file => /#\[(?:tokio::)?test\]/.test(read(file))),
      []
    )
  })
})

it('a clone without the full build runs on the development build, and says so', () => {
  using directory = new TemporaryDirectory()
  const cwd = directory.path
  copyPackage(cwd)
  mkdirSync(join(cwd, 'build/addon'), { recursive: true })
  const addons = readdirSync(cwd).filter(name => name.endsWith('.node'))
  for (const name of addons) renameSync(join(cwd, name), join(cwd, 'build/addon', name))
  const program = `typeof require('./loader/binding.js').crc32`
  const { stdout, stderr } = spawnSync(process.execPath, ['-p', program], { cwd, env: USER_ENV, encoding: 'utf8' })
  assert.equal(stdout.trim(), 'function')
  assert.match(stderr, /runs on the development build.*npm run build/)
})
