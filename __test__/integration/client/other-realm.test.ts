/** Values from another realm, as the package sees them under Jest. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { runInNewContext as foreign } from 'node:vm'
import { quoted, toError } from '../../../ts/errors.js'
import { Message, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'

describe('values from another realm', () => {
  it('keep the text of errors from Node.js, the addon and abort signals', async t => {
    const original = Error
    globalThis.Error = foreign('Error')
    t.after(() => void (globalThis.Error = original))
    for (const error of [new RangeError('too far'), AbortSignal.abort().reason]) assert.equal(toError(error), error)
    await assert.rejects(startServer({ config: { flushDiskType: 'SYNC' } }), { message: /flushDiskType/ })
  })

  it('keep the properties of a Map, also behind a proxy', () => {
    const proxy = new Proxy(new Map([['city', 'Bern']]), { get: (map, key) => Reflect.get(map, key).bind(map) })
    for (const properties of [foreign(`new Map([['city', 'Bern']])`), proxy]) {
      assert.equal(new Message({ topic: 'Orders', body: 'x', properties }).getProperty('city'), 'Bern')
    }
  })

  it('are recognised as bytes and dates', () => {
    for (const source of ['Uint8Array.of(104, 105)', 'Uint8Array.of(104, 105).buffer']) {
      assert.equal(String(new Message({ topic: 'Orders', body: foreign(source) }).body), 'hi')
    }
    assert.equal(quoted(foreign('new Date(NaN)')), 'an invalid Date')
  })

  it('are checked for misspelt fields, and for promises where a hook must be synchronous', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await assert.rejects(producer.send(foreign(`({ topic: 'Orders', body: 'x', kyes: 'k' })`)), /did you mean keys/)
    producer.registerCheckForbiddenHook({ hookName: 'late', checkForbidden: foreign('async () => {}') })
    await assert.rejects(producer.send({ topic: 'Orders', body: 'x' }), /promise/)
  })

  it('never meet instanceof with a built-in class outside ts/realm.ts', () => {
    const ts = join(repositoryRoot(), 'ts')
    // The command line always has a process of its own.
    const files = readdirSync(ts, { recursive: true, encoding: 'utf8' }).filter(file =>
      /^(?!cli\b|realm\.).*\.ts$/.test(file)
    )
    const builtIns: string[] = foreign('Object.getOwnPropertyNames(globalThis)')
    const pattern = new RegExp(`instanceof (${builtIns.join('|')})\\b|== Object\\.prototype\\b`)
    assert.deepEqual(
      files.filter(file => pattern.test(readFileSync(join(ts, file), 'utf8'))),
      []
    )
  })
})
