/**
 * Rust defines the protocol, and this writes it wherever else it is needed: the codes and the types of the bodies in
 * ts/remoting, and the table of requests in internals/protocol.md.
 *
 * `node scripts/protocol.mjs` checks those files, and `--write` writes them.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { format, resolveConfig } from 'prettier'
import { LIST_ARTIFACTS, artifactsIn } from './local-addon.mjs'
import { checkTables, read } from './tables.mjs'

const HEADER = '// Generated from the Rust source by `node scripts/protocol.mjs --write`. Do not edit.\n\n'
const root = new URL('../', import.meta.url)
const failures = []

/** Without `--workspace` cargo would resolve other features than for the tests, and compile everything again. */
function buildGenerator() {
  const example = ['--example=typescript', '--features=rocketmq-broker/typescript']
  // That feature compiles the store again, and the generator does not run its code.
  const unoptimized = '--config=profile.dev.package.rocketmq-store.opt-level=0'
  const build = ['build', '--workspace', ...example, unoptimized, LIST_ARTIFACTS]
  const options = { cwd: root, stdio: ['ignore', 'pipe', 'inherit'], encoding: 'utf8', maxBuffer: Infinity }
  return artifactsIn(execFileSync('cargo', build, options)).find(({ target }) => target.name === 'typescript')
    .executable
}

async function generate(generator, subject, path) {
  const filepath = fileURLToPath(new URL(path, root))
  const source = HEADER + execFileSync(generator, [subject], { encoding: 'utf8' })
  const wanted = await format(source, { ...(await resolveConfig(filepath)), filepath })
  if (process.argv.includes('--write')) writeFileSync(filepath, wanted)
  else if (read(path) !== wanted)
    failures.push(`${path} differs from the Rust source: node scripts/protocol.mjs --write`)
}

/** The first group of each match of a pattern in some files. */
function namesIn(paths, pattern) {
  return new Set(paths.flatMap(path => Array.from(read(path).matchAll(pattern), ([, name]) => name)))
}

/** The requests that each part sends or handles. */
function table() {
  const [, members] = read('ts/remoting/request-code.ts').match(/const RequestCode = \{(.*?)\}/s)
  const codes = Array.from(members.matchAll(/(\w+): (\d+)/g), ([, name, code]) => ({ name, code: Number(code) }))
  const sources = readdirSync(new URL('ts/', root), { recursive: true }).filter(name => name.endsWith('.ts'))
  const parts = {
    Client: namesIn(
      sources.map(name => `ts/${name}`),
      /RequestCode\.(\w+)/g
    ),
    Broker: namesIn(['crates/broker/src/front/table.rs', 'crates/codec/src/operation.rs'], /\b([A-Z][A-Z\d_]+)\b/g),
    'Name server': namesIn(
      ['crates/namesrv/src/processor.rs', 'crates/controller/src/requests.rs'],
      /request_code::(\w+)/g
    )
  }
  const rows = Object.entries(parts).map(([part, names]) => {
    const numbers = codes.filter(({ name }) => names.has(name)).map(({ code }) => code)
    return [part, numbers.sort((a, b) => a - b).join(', ')]
  })
  return { head: ['Part', 'Request codes'], rows }
}

const generator = buildGenerator()
await generate(generator, 'codes', 'ts/remoting/request-code.ts')
await generate(generator, 'bodies', 'ts/remoting/bodies.ts')
checkTables('codes', table, failures)
