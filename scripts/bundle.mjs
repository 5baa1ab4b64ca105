/**
 * Compiles ts/ into an emptied dist/, with the modules in few files: the library, what only the commands need, and one for
 * each entry point with an optional peer. Node.js takes longer to find and open a small file than to compile it.
 *
 * Each module stays as tsc emits it, in a function of its own, which V8 compiles and runs when it is first imported.
 * The file is read at once, so a running program does not depend on its node_modules or on a free file descriptor.
 * esbuild would rename classes (`class _Message`), which shows in stack traces and in `error.name`, and would run every
 * module at the start.
 *
 * `--tests` writes the same bundles into build/ts, with source maps, and with a file for every module to import it by.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, posix, resolve, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'

const { tests } = parseArgs({ options: { tests: { type: 'boolean' } } }).values
const output = tests ? 'build/ts' : 'dist'

const INDEX = 'index.js'
const COMMAND_LINE = 'cli/main.js'
/** The `exports` of package.json. */
const PUBLIC_ENTRIES = [INDEX, 'nestjs/nestjs.js', 'telemetry/opentelemetry.js', 'threads/threads.js']
/** The modules that are loaded by path: those, the `bin` of package.json, and the file that piscina starts. */
const ENTRIES = [...PUBLIC_ENTRIES, COMMAND_LINE, 'threads/thread.js']
/** An application's bundler resolves every `require()` of a file, so the library's file must not name an optional peer. */
const FOLDERS_WITH_PEERS = new Set(['nestjs', 'telemetry', 'threads'])

/**
 * What these modules import, they load on first use. An ES module that imports the package reads every export, so the
 * large classes that a producer does not need must be cheap to define.
 */
const DEFERRING_MODULES = new Set([
  INDEX,
  'admin/admin.js',
  'cluster/cluster.js',
  'consumer/consumer-queries.js',
  'consumer/follow/follow.js',
  'consumer/lite-pull/consumer.js',
  'consumer/lite-topic/consumer.js',
  'consumer/pop/simple-consumer.js',
  'consumer/push-consumer.js',
  'http/gateway.js',
  'store/message-store.js'
])
/** Every module loads these on first use. Each takes a millisecond or more, and none is called for every send. */
const DEFERRED_BUILT_INS = new Set([
  'node:crypto',
  'node:dns/promises',
  'node:fs/promises',
  'node:http',
  'node:https',
  'node:net',
  'node:tls',
  'node:url',
  'node:worker_threads'
])

const RELATIVE_REQUIRE = /\brequire\(["'](\.[^"']+)["']\)/g
const RELATIVE_IMPORT = /\bimport\(["'](\.[^"']+)["']\)/g
/** What tsc emits for an import statement. A `require()` in a function is indented, and does not match. */
const STATIC_IMPORT = /^(?:(?:const|var) (?<name>\w+) = )?(?<call>(?:\w+\()?require\("(?<specifier>.+)"\)\)?);/gm
const EXPORTED_NAME = /(?<=\bexports\.)\w+(?= =)|(?<=\bObject\.defineProperty\(exports, ")\w+/g

/** dist/load.js, which runs each module once, for all entry points and bundles. */
const LOADER = `'use strict'
const loaded = new Map()

module.exports = function load(bundle, id) {
  if (loaded.has(id)) return loaded.get(id)
  const moduleExports = {}
  loaded.set(id, moduleExports)
  try {
    bundle[id](moduleExports, load)
  } catch (error) {
    loaded.delete(id)
    throw error
  }
  return moduleExports
}
`

/** The code and source map of each module, by its path in ts/. Types are checked where the declarations are emitted. */
function compile() {
  const directory = mkdtempSync(join(tmpdir(), 'rocketmq-native-bundle-'))
  const read = name => readFileSync(join(directory, name), 'utf8')
  const tsc = ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.build.json', '--outDir', directory]
  const onlyCode = ['--noCheck', '--removeComments', '--declaration', 'false', '--emitDeclarationOnly', 'false']
  try {
    execFileSync(process.execPath, [...tsc, ...onlyCode, ...(tests ? ['--sourceMap'] : [])], { stdio: 'inherit' })
    const names = readdirSync(directory, { recursive: true }).filter(name => name.endsWith('.js'))
    const moduleOf = name => ({
      code: read(name).replace(/^(?:#!|\/\/# sourceMappingURL=).*/gm, ''),
      map: tests && JSON.parse(read(`${name}.map`))
    })
    return new Map(names.sort().map(name => [name.replaceAll(sep, '/'), moduleOf(name)]))
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Moves each `require()` that can wait to the places that use it. */
function deferImports(id, code) {
  let deferred = code
  for (const { 0: statement, groups } of code.matchAll(STATIC_IMPORT)) {
    const { name, call, specifier } = groups
    const mayWait = DEFERRED_BUILT_INS.has(specifier) || (DEFERRING_MODULES.has(id) && specifier.startsWith('.'))
    if (name === undefined || !mayWait) continue
    // A base class or a part of a constant is needed at once, unlike a re-export or the default of a parameter.
    const useAtTopLevel = new RegExp(`^(?!Object\\.defineProperty|(?:async )?function )\\S.*\\b${name}\\.`, 'm')
    if (useAtTopLevel.test(code)) continue
    const uses = new RegExp(`\\b${name}\\b`, 'g')
    const parts = deferred.split(statement).map(part => part.replace(uses, `(${name} ??= ${call})`))
    deferred = parts.join(`let ${name};`)
  }
  return deferred
}

const modules = compile()
for (const [id, compiled] of modules) compiled.code = deferImports(id, compiled.code)

function resolveImport(importer, specifier) {
  const id = posix.join(posix.dirname(importer), specifier)
  if (!modules.has(id)) throw new Error(`${importer} imports ${specifier}, which is no module of ts/`)
  return id
}

/** These modules, and all that they can ever import. */
function withImports(ids) {
  const found = new Set(ids)
  for (const id of found) {
    const { code } = modules.get(id)
    const imports = [...code.matchAll(RELATIVE_REQUIRE), ...code.matchAll(RELATIVE_IMPORT)]
    for (const [, specifier] of imports) found.add(resolveImport(id, specifier))
  }
  return found
}

const library = withImports(ENTRIES.filter(id => id !== COMMAND_LINE))

function bundleOf(id) {
  const [folder] = id.split('/')
  if (FOLDERS_WITH_PEERS.has(folder)) return `${folder}/bundle.js`
  return library.has(id) ? 'bundle.js' : 'cli/bundle.js'
}

/** A `require()` with a literal path, which the bundler of an application can follow. */
function requireFrom(file, target) {
  const path = posix.relative(posix.dirname(file), target)
  return `require("${path.startsWith('.') ? path : `./${path}`}")`
}

function loadFrom(file, id) {
  const bundle = file === bundleOf(id) ? '__bundle' : requireFrom(file, bundleOf(id))
  return `__load(${bundle}, "${id}")`
}

/** One character beyond ASCII would make V8 keep the whole file in UTF-16. */
const toAscii = code =>
  code.replace(/[\u0080-\uffff]/g, character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** A module as a member of its bundle. It keeps its own `__dirname`, and its lines stay in place for the source map. */
function definitionOf(id) {
  const { code } = modules.get(id)
  if (/\b__(?:load|bundle)\b/.test(code)) throw new Error(`${id} uses __load or __bundle, which its bundle needs`)
  const load = specifier => loadFrom(bundleOf(id), resolveImport(id, specifier))
  const ownDirectory = posix.relative(posix.dirname(bundleOf(id)), posix.dirname(id))
  const linked = code
    .replace(/\b__dirname\b/g, `require("node:path").join(__dirname, "${ownDirectory}")`)
    .replace(RELATIVE_REQUIRE, (_, specifier) => load(specifier))
    .replace(RELATIVE_IMPORT, (_, specifier) => `Promise.resolve().then(() => ${load(specifier)})`)
  return `"${id}": function (exports, __load) {\n${toAscii(linked)}\n},\n`
}

function write(file, text) {
  const path = join(output, file)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 })
}

const countLines = text => text.split('\n').length - 1

function writeBundle(file) {
  const ids = [...modules.keys()].filter(id => bundleOf(id) === file)
  const parts = ['"use strict";\nconst __bundle = module.exports = {\n', ...ids.map(definitionOf), '};\n']
  if (!tests) return write(file, parts.join(''))

  let line = 0
  const sections = ids.map((id, index) => {
    line += countLines(parts[index])
    const sources = [pathToFileURL(resolve('ts', id.replace(/\.js$/, '.ts'))).href]
    return { offset: { line: line + 1, column: 0 }, map: { ...modules.get(id).map, sources } }
  })
  // Node.js ignores a map without `sources`, although one with sections needs none.
  write(`${file}.map`, JSON.stringify({ version: 3, sources: [], sections }))
  write(file, `${parts.join('')}//# sourceMappingURL=${posix.basename(file)}.map\n`)
}

const namesOf = id => [...new Set(modules.get(id).code.match(EXPORTED_NAME))]

/** The file at a module's own path, which exports the module from its bundle. */
function writeEntry(id) {
  const lines = [
    ...(id === COMMAND_LINE ? ['#!/usr/bin/env node'] : []),
    '"use strict";',
    `const __load = ${requireFrom(id, 'load.js')};`,
    `module.exports = ${loadFrom(id, id)};`,
    '// Node.js reads these names for `import`.',
    ...namesOf(id).map(name => `0 && (exports.${name} = 0);`)
  ]
  write(id, `${lines.join('\n')}\n`)
}

/**
 * The entry as an ES module. `export *` would pass on the name 'module.exports', which Node.js gives to CommonJS. Then
 * `require()` of an application's module that re-exports the package would return the package instead of that module.
 */
function writeModuleEntry(id) {
  // The linkers of `node:vm`, such as Vitest's, give a CommonJS module only its enumerable names.
  const names = namesOf(id).filter(name => name !== '__esModule')
  write(id.replace(/\.js$/, '.mjs'), `export { ${names.join(', ')} } from "./${posix.basename(id)}";\n`)
}

const bundles = new Set([...modules.keys()].map(bundleOf))
const taken = ['load.js', ...bundles].find(file => modules.has(file))
if (taken !== undefined) throw new Error(`${taken} is the name of a generated file: rename that module of ts/`)

rmSync(output, { recursive: true, force: true })
write('load.js', LOADER)
for (const file of bundles) writeBundle(file)
for (const id of tests ? modules.keys() : ENTRIES) writeEntry(id)
if (!tests) for (const id of PUBLIC_ENTRIES) writeModuleEntry(id)
