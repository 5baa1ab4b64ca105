/** Schemathesis generates requests from the gateway's OpenAPI file, and checks the responses against it. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { startGateway, startServer } from '../../ts/index.js'
import { allowInFile } from '../support/background-errors.js'
import { OwnedProcess, TemporaryDirectory } from '../support/owned.js'
import { pipPackage } from '../support/pip.js'

// The generated messages have priorities, also for topics that take none.
allowInFile(/priority is ignored/)

const CHECKS = [
  'not_a_server_error',
  'status_code_conformance',
  'content_type_conformance',
  'response_headers_conformance',
  'response_schema_conformance',
  'unsupported_method'
]

/** A stream never ends. A receive needs a topic that exists, and would wait for 20 seconds. */
const SETTINGS = `
request-timeout = 30

[[operations]]
include-operation-id = "follow"
enabled = false

[[operations]]
include-operation-id = "receive"
parameters = { "path.topic" = "Orders", "query.waitMs" = 0 }

[[operations]]
include-operation-id = "settle"
parameters = { "path.topic" = "Orders" }
`

it('no response of the gateway is outside its OpenAPI file', { timeout: 900_000 }, async () => {
  const packages = await pipPackage('schemathesis==4.32.5')
  using directory = new TemporaryDirectory()
  await using server = await startServer()
  await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
  const words = ['run', `${gateway.url}/openapi.json`, '--checks', CHECKS.join(), '--seed', '1', '--max-examples', '50']
  await fetch(`${gateway.url}/v1/topics/Orders/batches`, { method: 'POST', body: '{"body":"x"}\n'.repeat(100) })
  writeFileSync(join(directory.path, 'schemathesis.toml'), SETTINGS)
  const run = new OwnedProcess('python3', [join(packages, 'bin', 'schemathesis'), ...words], {
    cwd: directory.path,
    env: { ...process.env, PYTHONPATH: packages }
  })
  assert.equal(await run.exited(), 0, run.output)
})
