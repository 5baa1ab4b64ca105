/**
 * The codec crate defines the codes; this checks the other places that list them:
 * - ts/remoting/request-code.ts must have the same numbers under the same names;
 * - the table in internals/protocol.md must list what client, broker and name server handle, according to their
 *   sources.
 *
 * `node scripts/request-codes.mjs` checks, `--write` writes the table.
 */
import { readdirSync } from 'node:fs'
import { checkTables, read } from './tables.mjs'

const failures = []

/** The constants of a module in crates/codec/src/codes.rs. */
function rustCodes(module) {
  const [, body] = read('crates/codec/src/codes.rs').match(new RegExp(`pub mod ${module} \\{(.*?)\\n\\}`, 's'))
  const constants = body.matchAll(/pub const (\w+): i32 = (-?[\d_]+);/g)
  return new Map([...constants].map(([, name, value]) => [name, Number(value.replaceAll('_', ''))]))
}

/** The members of a constant object in ts/remoting/request-code.ts. */
function typescriptCodes(object) {
  const [, body] = read('ts/remoting/request-code.ts').match(new RegExp(`const ${object} = \\{(.*?)\\n\\}`, 's'))
  return new Map([...body.matchAll(/(\w+): (-?\d+)/g)].map(([, name, value]) => [name, Number(value)]))
}

function compare(object, module) {
  const rust = rustCodes(module)
  for (const [name, code] of typescriptCodes(object)) {
    if (rust.get(name) !== code) {
      failures.push(`${object}.${name} is ${code} in TypeScript and ${rust.get(name)} in crates/codec`)
    }
  }
}

/** The request codes that Rust files dispatch. */
function dispatched(...files) {
  return new Set(
    [
      ...files
        .map(read)
        .join('')
        .matchAll(/request_code::(\w+)/g)
    ].map(([, name]) => name)
  )
}

/** The requests that each part sends or handles. */
function table() {
  const codes = rustCodes('request_code')
  const sources = readdirSync(new URL('../ts/', import.meta.url), { recursive: true }).filter(name =>
    name.endsWith('.ts')
  )
  const uses = sources.flatMap(name => [...read(`ts/${name}`).matchAll(/RequestCode\.(\w+)/g)])
  const client = new Set(uses.map(([, name]) => name))
  const broker = new Set(read('crates/broker/src/front/table.rs').match(/\b[A-Z][A-Z\d_]+\b/g))
  const nameServer = dispatched('crates/namesrv/src/processor.rs', 'crates/controller/src/requests.rs')
  const rows = Object.entries({ Client: client, Broker: broker, 'Name server': nameServer }).map(([part, names]) => {
    const numbers = [...codes].filter(([name]) => names.has(name)).map(([, code]) => code)
    return [part, numbers.sort((a, b) => a - b).join(', ')]
  })
  return { head: ['Part', 'Request codes'], rows }
}

compare('RequestCode', 'request_code')
compare('ResponseCode', 'response_code')
checkTables('codes', table, failures)
