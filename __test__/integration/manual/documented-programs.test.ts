/**
 * Every program in docs/ is compiled and run. A complete one runs as it is, and a block of text behind it is what it prints. A piece
 * runs in the scene of `helpers/documented-scene.ts`, and must neither throw nor cause a warning.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import * as rocketmq from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { SCENE, endOfPiece, pagesOfManual } from '../helpers/documented-scene.js'

const run = promisify(execFile)
const CODE = /(?:<!-- (program|file \S+) -->\s*)?^```[jt]s\n(.*?)^```(?:\s*^```text\n(.*?)^```)?/gms
const IMPORT = /^import .*$/gm

/** A piece of a program as a module. The scene's server stands in for one on the default port. */
function moduleOf(piece: string): string {
  const imports = (piece.match(IMPORT) ?? []).join('\n')
  const names = Object.keys(rocketmq).filter(name => !new RegExp(`\\b${name}\\b`).test(imports))
  const body = piece.replaceAll(IMPORT, '').replaceAll("'127.0.0.1:9876'", 'scene.nameServerAddress')
  return `import { ${names.join(', ')} } from 'rocketmq-native'\n${imports}${SCENE}{\n${body}\n${endOfPiece(piece)}}\n`
}

const blocks = pagesOfManual().flatMap(({ page, text }) =>
  [...text.matchAll(CODE)].map(([, mark, code, output], index) => ({
    name: `${page}-${index + 1}`,
    code: mark === undefined ? moduleOf(code!) : code!,
    /** A module that another block loads. */
    file: mark?.split(' ')[1],
    output
  }))
)
const programs = blocks.filter(({ file }) => file === undefined)

const TSCONFIG = {
  compilerOptions: {
    target: 'ES2022',
    lib: ['ES2026', 'ESNext.Disposable'],
    module: 'NodeNext',
    types: ['node'],
    strict: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
    skipLibCheck: true
  },
  files: programs.map(({ name }) => `${name}.mts`)
}

describe('the programs in the documentation', { concurrency: 2 }, () => {
  const directory = new TemporaryDirectory()
  const project = directory.path

  before(async () => {
    const modules = join(project, 'node_modules')
    mkdirSync(modules)
    symlinkSync(repositoryRoot(), join(modules, 'rocketmq-native'), 'junction')
    for (const name of readdirSync(join(repositoryRoot(), 'node_modules')).filter(each => !each.startsWith('.'))) {
      symlinkSync(join(repositoryRoot(), 'node_modules', name), join(modules, name), 'junction')
    }
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(TSCONFIG))
    for (const { name, file, code } of blocks) writeFileSync(join(project, file ?? `${name}.mts`), code)
    const tsc = join(repositoryRoot(), 'node_modules', 'typescript', 'bin', 'tsc')
    await run(process.execPath, [tsc, '-p', project]).catch((error: { stdout: string }) => assert.fail(error.stdout))
  })
  after(() => directory[Symbol.dispose]())

  for (const { name, output } of programs) {
    it(`work: ${name}`, async () => {
      const cwd = join(project, name)
      mkdirSync(cwd)
      const env = {
        ...process.env,
        // A test in the program must end the process with its result, not report it to this runner.
        NODE_TEST_CONTEXT: undefined,
        ADMIN_PASSWORD: 'a long password',
        NAMESRV_PASSWORD: 'another long password'
      }
      const { stdout, stderr } = await run(process.execPath, [`../${name}.mjs`], { cwd, env, timeout: 60_000 })
      assert.equal(stderr, '')
      if (output === undefined) return
      const expected = output.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll('…', '.*')
      assert.match(stdout, new RegExp(`^${expected}$`))
    })
  }
})
