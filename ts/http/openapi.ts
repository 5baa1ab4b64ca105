/** The OpenAPI file, which is put together from the routes. */
import type { Route } from './call.js'
import { MESSAGE_SCHEMA } from './message-json.js'
import { PROBLEMS } from './problem.js'
import { ROUTES } from './routes.js'

export const OPENAPI_PATH = '/openapi.json'

const NAME = { type: 'string', pattern: '^[%|a-zA-Z0-9_-]+$' }
const PATH_PARAMETERS = [
  { name: 'topic', in: 'path', required: true, schema: { ...NAME, maxLength: 127 }, example: 'Orders' },
  { name: 'group', in: 'path', required: true, schema: { ...NAME, maxLength: 120 }, example: 'billing' }
]

const PROBLEM_SCHEMA = {
  type: 'object',
  description: 'RFC 9457. Only with `outcome-unknown` may the request have had an effect.',
  required: ['type', 'title', 'status', 'detail', 'code', 'retryable'],
  additionalProperties: false,
  properties: {
    type: { type: 'string' },
    title: { type: 'string' },
    status: { type: 'integer' },
    detail: { type: 'string' },
    code: { enum: Object.keys(PROBLEMS) },
    retryable: { type: 'boolean', description: 'Whether the same request may succeed later.' }
  }
}

const STATUSES = [...new Set(Object.values(PROBLEMS).map(({ status }) => status))]

let text: string | undefined

/** As JSON. */
export function openApi(): string {
  return (text ??= JSON.stringify(document(), undefined, 2))
}

function document(): object {
  return {
    openapi: '3.1.0',
    info: { title: 'rocketmq-native gateway', version: '1', description: 'Sends and receives RocketMQ messages.' },
    security: [{ basic: [] }, {}],
    paths: {
      ...Object.fromEntries(ROUTES.map(route => [`/v1/topics/{topic}${route.path}`, pathItem(route)])),
      '/health': plain('health', 'The gateway takes requests. It says nothing about the cluster'),
      [OPENAPI_PATH]: plain('openApi', 'This file')
    },
    components: {
      securitySchemes: { basic: { type: 'http', scheme: 'basic', description: "The caller's user of the broker." } },
      schemas: { Message: MESSAGE_SCHEMA, Problem: PROBLEM_SCHEMA },
      responses: Object.fromEntries(STATUSES.map(status => [`Problem${status}`, problemResponse(status)]))
    }
  }
}

function plain(operationId: string, summary: string): object {
  const content = { 'application/json': { schema: { type: 'object' } } }
  return { get: { operationId, summary, responses: withProblems({ 200: { description: summary, content } }) } }
}

function pathItem({ method, path, parameters: query, operation }: Route): object {
  const parameters = [
    ...PATH_PARAMETERS.filter(({ name }) => name === 'topic' || path.includes(`{${name}}`)),
    ...Object.entries(query).map(([name, { description, schema }]) => ({
      name,
      in: 'query',
      description,
      schema,
      ...(schema.type === 'object' && { style: 'deepObject', explode: true })
    })),
    ...(operation.parameters ?? [])
  ]
  return { [method.toLowerCase()]: { ...operation, parameters, responses: withProblems(operation.responses) } }
}

function withProblems(responses: object): object {
  const problems = STATUSES.map(status => [status, { $ref: `#/components/responses/Problem${status}` }])
  return { ...responses, ...Object.fromEntries(problems) }
}

function problemResponse(status: number): object {
  const kinds = Object.entries(PROBLEMS).filter(([, kind]) => kind.status === status)
  const retryAfter = { required: true, description: 'Seconds.', schema: { type: 'integer' } }
  return {
    description: kinds.map(([code, { title }]) => `\`${code}\`: ${title}.`).join(' '),
    ...((status === 429 || status === 503) && { headers: { 'Retry-After': retryAfter } }),
    content: { 'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } } }
  }
}
