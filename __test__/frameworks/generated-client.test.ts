/** A program whose client is generated from the gateway's OpenAPI file, by openapi-typescript and openapi-fetch. */
import assert from 'node:assert/strict'
import { symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { installPackages } from '../../benches/install-packages.js'
import { startGateway, startServer } from '../../ts/index.js'
import '../support/background-errors.js'
import { OwnedProcess, TemporaryDirectory } from '../support/owned.js'

const PROGRAM = `
import createClient from 'openapi-fetch'
import type { paths } from './api.js'

const client = createClient<paths>({ baseUrl: 'GATEWAY' })
const path = { topic: 'Orders', group: 'billing' }
const sent = await client.POST('/v1/topics/{topic}/messages', {
  params: { path, query: { keys: ['a', 'b'], properties: { region: 'eu west' } } },
  body: { id: 7 }
})
const received = await client.POST('/v1/topics/{topic}/groups/{group}/receive', { params: { path } })
const { body, contentType, keys, properties, handle } = received.data!.messages[0]!
const settled = await client.POST('/v1/topics/{topic}/groups/{group}/settle', { params: { path }, body: { ack: [handle] } })
const refused = await client.POST('/v1/topics/{topic}/messages', { params: { path, query: { delayMs: -1 } }, body: {} })
const outcomes = [sent.response.status, settled.response.status, refused.error?.code]
console.log(JSON.stringify({ body, contentType, keys, properties, outcomes }))
`

it('a generated client compiles, sends an object, receives it and settles it', { timeout: 600_000 }, async () => {
  const generator = await installPackages(['openapi-typescript@7.13.0', 'openapi-fetch@0.17.0', 'typescript@5.9.3'])
  using directory = new TemporaryDirectory()
  await using server = await startServer()
  await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
  async function node(line: string): Promise<string> {
    const child = new OwnedProcess(process.execPath, line.split(' '), { cwd: directory.path })
    assert.equal(await child.exited(), 0, child.output)
    return child.output
  }
  symlinkSync(dirname(generator), join(directory.path, 'node_modules'), 'junction')
  writeFileSync(join(directory.path, 'program.mts'), PROGRAM.replace('GATEWAY', gateway.url))
  await node(`node_modules/openapi-typescript/bin/cli.js ${gateway.url}/openapi.json -o api.d.ts`)
  await node('node_modules/typescript/bin/tsc --strict --skipLibCheck --module nodenext --target es2022 program.mts')
  assert.deepEqual(JSON.parse(await node('program.mjs')), {
    body: '{"id":7}',
    contentType: 'application/json',
    keys: ['a', 'b'],
    properties: { region: 'eu west' },
    outcomes: [201, 200, 'invalid-request']
  })
})
