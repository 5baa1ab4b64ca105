/** Calls a gateway, and checks every response against its OpenAPI file. */
import assert from 'node:assert/strict'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { openApi } from '../../ts/http/openapi.js'

interface Documented {
  readonly $ref?: string
  readonly content?: Record<string, unknown>
  readonly headers?: Record<string, unknown>
}

const file = JSON.parse(openApi())
const schemas = new Ajv2020({ strict: false }).addSchema(file, 'api')

/** A response with its parsed body. */
export interface Answer {
  readonly status: number
  readonly headers: Headers
  // oxlint-disable-next-line typescript/no-explicit-any -- it was checked against the OpenAPI file
  readonly body: any
}

/** The header for a user whose password is `the-secret-of-<user>`, unless another is given. */
export function as(user: string, password = `the-secret-of-${user}`): { authorization: string } {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` }
}

/** Asserts that a value has the schema at this JSON pointer of the OpenAPI file. */
export function assertSchema(pointer: string, value: unknown): void {
  const validate = schemas.getSchema(`api${pointer}`)!
  assert.ok(validate(value), `${JSON.stringify(value)}: ${schemas.errorsText(validate.errors)}`)
}

const escaped = (name: string) => encodeURIComponent(name.replaceAll('/', '~1'))

/** The pointer to what the file says of a response. A request outside it can only get a problem. */
function pointerOf(method: string, path: string, status: number): string {
  const template = path.replace(/^(\/v1\/topics\/)[^/]+/, '$1{topic}').replace(/(\/groups\/)[^/]+(?=\/)/, '$1{group}')
  const responses = file.paths[template]?.[method]?.responses
  if (responses === undefined) return `#/components/responses/Problem${status}`
  const documented: Documented | undefined = responses[status]
  assert.ok(documented, `${method} ${template} has no response ${status}`)
  return documented.$ref ?? `#/paths/${escaped(template)}/${method}/responses/${status}`
}

/** Makes a request whose response is JSON. It is a POST if it has a body. */
export async function call(gateway: { readonly url: string }, path: string, init: RequestInit = {}): Promise<Answer> {
  const { method = init.body === undefined ? 'GET' : 'POST' } = init
  const response = await fetch(gateway.url + path, { ...init, method })
  const { status, headers } = response
  const text = await response.text()
  const pointer = pointerOf(method.toLowerCase(), path.split('?')[0]!, status)
  const parts = pointer.split('/').slice(1)
  const documented: Documented = parts.reduce((at, part) => at?.[decodeURIComponent(part).replaceAll('~1', '/')], file)
  const type = headers.get('content-type')!
  assert.ok(documented?.content?.[type], `a response ${status} of type ${type} is not in the OpenAPI file: ${text}`)
  for (const name of Object.keys(documented.headers ?? {})) assert.ok(headers.has(name), `${name} is missing`)
  const body: unknown = JSON.parse(text)
  assertSchema(`${pointer}/content/${escaped(type)}/schema`, body)
  if (status >= 400) assert.doesNotMatch(text, /\d+\.\d+\.\d+\.\d+|localhost:\d/, 'an error shows an address')
  return { status, headers, body }
}
