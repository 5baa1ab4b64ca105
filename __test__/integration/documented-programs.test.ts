/**
 * The programs in docs/. Complete ones run as a reader would run them, and a block of text behind one is what it prints. Pieces are
 * compiled.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import * as rocketmq from '../../ts/index.js'
import { TemporaryDirectory } from '../interop/helpers/owned.js'
import { repositoryRoot } from '../interop/helpers/repository.js'

const run = promisify(execFile)
const docs = join(repositoryRoot, 'docs')
const CODE = /(<!-- program -->\s*)?^```ts\n(.*?)^```(?:\s*^```text\n(.*?)^```)?/gms
const IMPORT = /^import .*$/gm

/** What the pieces take for granted. */
const GIVEN = `
declare const namesrvAddr: string, dataDir: string, order: { id: string }, message: import('rocketmq-native').MessageInit
declare const producer: import('rocketmq-native').Producer, client: typeof producer
declare const admin: import('rocketmq-native').Admin
declare const consumer: import('rocketmq-native').PushConsumer
declare const source: AsyncIterable<string>, pipeline: typeof import('node:stream/promises').pipeline
declare const book: (order: unknown) => Promise<void>, apply: typeof book, pay: typeof book, keepForLater: typeof book
declare const isPaid: (keys: string | undefined) => Promise<boolean>
interface Order { id: number; items: string[] }
`

/** A piece of a program as a module. */
function moduleOf(piece: string): string {
  const imports = (piece.match(IMPORT) ?? []).join('\n')
  const names = Object.keys(rocketmq).filter(name => !imports.includes(name))
  return `import { ${names.join(', ')} } from 'rocketmq-native'\n${imports}${GIVEN}{\n${piece.replaceAll(IMPORT, '')}}\n`
}

const blocks = readdirSync(docs).flatMap(page =>
  [...readFileSync(join(docs, page), 'utf8').matchAll(CODE)].map(([, mark, code, output], index) => {
    const name = `${page.replace('.md', '')}-${index + 1}`
    return { name, isProgram: mark !== undefined, code: code!, output }
  })
)
const programs = blocks.filter(({ isProgram }) => isProgram)
// vitest is not among the packages of this repository.
const pieces = blocks.filter(({ isProgram, code }) => !isProgram && !code.includes(`from 'vitest'`))

const TSCONFIG = {
  compilerOptions: {
    target: 'ES2022',
    lib: ['ES2022', 'ESNext.Disposable'],
    module: 'NodeNext',
    types: ['node'],
    strict: true
  },
  files: [...programs, ...pieces].map(({ name }) => `${name}.mts`)
}

describe('the programs in the documentation', () => {
  const directory = new TemporaryDirectory()
  const project = directory.path

  before(async () => {
    const modules = join(project, 'node_modules')
    mkdirSync(modules)
    symlinkSync(repositoryRoot, join(modules, 'rocketmq-native'), 'junction')
    for (const name of ['@types', '@opentelemetry', 'undici-types']) {
      symlinkSync(join(repositoryRoot, 'node_modules', name), join(modules, name), 'junction')
    }
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(TSCONFIG))
    for (const { name, code } of programs) writeFileSync(join(project, `${name}.mts`), code)
    for (const { name, code } of pieces) writeFileSync(join(project, `${name}.mts`), moduleOf(code))
    const tsc = join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc')
    await run(process.execPath, [tsc, '-p', project]).catch((error: { stdout: string }) => assert.fail(error.stdout))
  })
  after(() => directory[Symbol.dispose]())

  for (const { name, output } of programs) {
    it(`work: ${name}`, async () => {
      // Tests in it are to end the process with their result, not to tell it to the runner of this one.
      const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
      const { stdout } = await run(process.execPath, [`${name}.mjs`], { cwd: project, env })
      if (output === undefined) return
      const expected = output.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll('…', '.*')
      assert.match(stdout, new RegExp(`^${expected}$`))
    })
  }
})
