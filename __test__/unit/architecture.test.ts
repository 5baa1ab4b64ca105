import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { describe, it } from 'node:test'
import { repositoryRoot } from '../support/repository.js'
import { type Edge, findCycles } from './helpers/cycles.js'

/** Modules of ts/ from the top down; modules in one line may not know each other, but for the pairs below. */
const LAYERS = [
  ['nestjs'],
  ['index'],
  ['cli', 'testing', 'telemetry', 'threads'],
  ['console', 'cluster'],
  ['doctor', 'backup', 'http'],
  ['producer', 'consumer', 'admin', 'server', 'store'],
  ['client', 'trace'],
  ['route'],
  ['remoting'],
  ['message', 'data-directory', 'proxies'],
  ['native']
]
/** May be imported from anywhere. */
const EVERYWHERE = new Set([
  'errors',
  'thrown',
  'exposure',
  'call-options',
  'causes',
  'options',
  'diagnostics',
  'abort-listeners',
  'heap',
  'home-directory',
  'time',
  'timers',
  'invariants',
  'event-loop',
  'own-context',
  'realm',
  'paths',
  'format',
  'rename',
  'durable-files'
])

/** Crates from the top down. */
const CRATE_LAYERS = [
  ['node'],
  ['server'],
  ['broker', 'namesrv'],
  ['controller'],
  ['broker-core', 'remoting'],
  ['store'],
  ['auth', 'log'],
  ['codec', 'env', 'filter']
]

function layerOf(layers: string[][], module: string): number {
  return layers.findIndex(layer => layer.includes(module))
}

function typescriptFiles(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap(entry => {
    const path = join(directory, entry.name)
    if (entry.isDirectory()) return typescriptFiles(path)
    return /\.tsx?$/.test(entry.name) ? [path] : []
  })
}

function moduleOf(ts: string, path: string): string {
  return relative(ts, path)
    .split(sep)[0]!
    .replace(/\.[jt]sx?$/, '')
}

/** The relative specifiers of static imports, re-exports, `import()` and `require()`. */
function specifiers(source: string): string[] {
  return [...source.matchAll(/\b(?:from|import|require)\s*\(?\s*['"`](\.[^'"`]*)['"`]/g)].map(([, target]) => target!)
}

function importedFiles(path: string): string[] {
  return specifiers(readFileSync(path, 'utf8')).map(target => join(dirname(path), target))
}

function imports(ts: string, path: string): Edge[] {
  return importedFiles(path).map(target => [moduleOf(ts, path), moduleOf(ts, target)])
}

/** A module's path from the root of its crate, and its code without comments and tests. */
interface RustModule {
  readonly path: string[]
  readonly source: string
}

function rustModules(src: string): RustModule[] {
  const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter(name => name.endsWith('.rs'))
  const modules = files.map(name => {
    const parts = name.slice(0, -3).split(sep)
    const beforeTests = readFileSync(join(src, name), 'utf8').split(/#\[cfg\(test\)\]\s*mod \w+ \{/)[0]!
    return {
      path: name === 'lib.rs' ? [] : parts.filter(part => part !== 'mod'),
      source: beforeTests.replace(/\/\/.*/g, '')
    }
  })
  return modules.filter(({ path }) => !path.includes('tests'))
}

/** For each name that a module re-exports from a child, such as `a::Name`, where it comes from: `a::child::Name`. */
function reExports(modules: RustModule[]): Map<string, string[]> {
  const origins = new Map<string, string[]>()
  for (const { path, source } of modules) {
    for (const [, child, list, one] of source.matchAll(/^pub(?:\(\w+\))? use (\w+)::(?:\{([^}]*)\}|([\w ]+));/gm)) {
      for (const item of (list ?? one!).split(',')) {
        const names = item.trim().split(' as ')
        origins.set([...path, names.at(-1)].join('::'), [...path, child!, names[0]!])
      }
    }
  }
  return origins
}

/**
 * Each `crate::` and `super::` path outside tests, as an edge between the two sibling modules where the paths part. A
 * re-exported name counts for the module that it comes from.
 */
function rustImports(src: string): Edge[] {
  const modules = rustModules(src)
  const origins = reExports(modules)
  return modules.flatMap(({ path: from, source }) =>
    [...source.matchAll(/\b(crate|super)::((?:\w+::)*)(?:\{([^}]*)\}|(\w+))/g)].flatMap(([, root, path, list, one]) =>
      (list ?? one!).split(',').flatMap((item): Edge[] => {
        const named = [...(root === 'super' ? from.slice(0, -1) : []), ...(path + item.trim()).split('::')]
        const to = origins.get(named.join('::')) ?? named
        const depth = from.findIndex((part, index) => part !== to[index]) + 1
        return depth === 0 ? [] : [[from.slice(0, depth).join('::'), to.slice(0, depth).join('::')]]
      })
    )
  )
}

function pointsUp(layers: string[][], from: string, to: string): boolean {
  if (from === to) return false
  const [above, below] = [layerOf(layers, from), layerOf(layers, to)]
  return above < 0 || below < 0 || above >= below
}

describe('the arrows of the architecture', () => {
  const ts = join(repositoryRoot(), 'ts')

  it('no file of ts/ imports from a module beside or above its own', () => {
    const wrong = typescriptFiles(ts).flatMap(path =>
      imports(ts, path)
        .filter(
          ([from, to]) => !EVERYWHERE.has(to) && (EVERYWHERE.has(from) ? from !== to : pointsUp(LAYERS, from, to))
        )
        .map(([from, to]) => `${relative(ts, path)}: ${from} -> ${to}`)
    )
    assert.deepEqual(wrong, [])
  })

  it('the folders of ts/consumer import each other without cycles', () => {
    const folderOf = (path: string): string => relative(ts, dirname(path))
    const edges = typescriptFiles(join(ts, 'consumer')).flatMap(path =>
      importedFiles(path).map((target): Edge => [folderOf(path), folderOf(target)])
    )
    assert.deepEqual(findCycles(edges), [])
  })

  it('the files of ts/client/send import each other without cycles, counting types', () => {
    const nameOf = (path: string): string => relative(ts, path).replace(/\.[jt]s$/, '')
    const edges = typescriptFiles(join(ts, 'client', 'send')).flatMap(path =>
      importedFiles(path).map((target): Edge => [nameOf(path), nameOf(target)])
    )
    assert.ok(edges.length > 100)
    assert.deepEqual(findCycles(edges), [])
  })

  for (const crate of ['store', 'broker-core', 'broker']) {
    it(`the modules of crates/${crate} import each other without cycles`, () => {
      const edges = rustImports(join(repositoryRoot(), 'crates', crate, 'src'))
      assert.ok(edges.length > 20)
      assert.deepEqual(findCycles(edges), [])
    })
  }

  it('the front ends of the broker reach the core only through ops and metrics', () => {
    // The fields of Core are private, so these are the only ways to its parts.
    const handle = /\b(?:CoreParts|core_parts|role::(?:\{[^}]*)?Runtime|cluster::node)\b/
    const src = join(repositoryRoot(), 'crates', 'broker', 'src')
    const usesHandle = (name: string): boolean => handle.test(readFileSync(join(src, name), 'utf8'))
    const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter(name =>
      /^(?:front|grpc)\b.*\.rs$/.test(name)
    )
    assert.ok(files.length > 20 && usesHandle('broker.rs'))
    assert.deepEqual(files.filter(usesHandle), [])
    assert.doesNotMatch(readFileSync(join(src, '../../broker-core/src/context.rs'), 'utf8'), /^\s*pub \w+:/m)
  })

  it('the checks see every form of import, and indirect cycles', () => {
    const source = `import './a'; export * from './b'; await import(\n'./c'); require("./d"); import 'e'`
    assert.deepEqual(specifiers(source), ['./a', './b', './c', './d'])
    const edges = ['ab', 'bb', 'bc', 'cd', 'db', 'ad'].map(([from, to]): Edge => [from!, to!])
    assert.deepEqual(findCycles(edges), ['b -> c -> d -> b'])
  })

  it('consumers use no global timers, which an application may fake', () => {
    const files = ['consumer', 'client'].flatMap(folder => typescriptFiles(join(ts, folder)))
    const globalTimer = /(?<!\.)\b(?:set|clear)(?:Timeout|Interval|Immediate)\(/
    assert.deepEqual(
      files.filter(path => globalTimer.test(readFileSync(path, 'utf8'))),
      []
    )
  })

  it('only native.ts loads the addon', () => {
    const loaders = typescriptFiles(ts).filter(path => readFileSync(path, 'utf8').includes(`'#binding'`))
    assert.deepEqual(
      loaders.map(path => relative(ts, path)),
      ['native.ts']
    )
  })

  it('only telemetry/ knows OpenTelemetry, which users need not have', () => {
    const users = typescriptFiles(ts).filter(path => readFileSync(path, 'utf8').includes(`'@opentelemetry/`))
    assert.deepEqual([...new Set(users.map(path => moduleOf(ts, path)))], ['telemetry'])
  })

  it('only nestjs/ knows NestJS and RxJS, which users need not have', () => {
    const users = typescriptFiles(ts).filter(path => /from '(?:@nestjs\/|rxjs)/.test(readFileSync(path, 'utf8')))
    assert.deepEqual([...new Set(users.map(path => moduleOf(ts, path)))], ['nestjs'])
  })

  it('no crate depends on one beside or above it', () => {
    const crates = join(repositoryRoot(), 'crates')
    const wrong = CRATE_LAYERS.flat().flatMap(crate => {
      const text = readFileSync(join(crates, crate, 'Cargo.toml'), 'utf8')
      const dependencies = /\n\[dependencies\]\n(.*?)(?:\n\[|$)/s.exec(text)?.[1] ?? ''
      return [...dependencies.matchAll(/^rocketmq-([\w-]+)/gm)]
        .filter(([, other]) => pointsUp(CRATE_LAYERS, crate, other!))
        .map(([, other]) => `${crate} -> ${other}`)
    })
    assert.deepEqual(wrong, [])
  })
})
