/** CloudEvents in binary mode, stored as their Java binding for RocketMQ does. */
import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { quotedName } from '../../errors.js'
import { decoded } from '../parameters.js'
import { invalid } from '../problem.js'
import { unquoted } from './fields.js'

/** In front of an attribute's name, as a header and as a property. */
export const EVENT_HEADER = 'ce-'
export const EVENT_PROPERTY = 'CE_'
export const CONTENT_TYPE_PROPERTY = 'CE_contenttype'
/** The body of an event without data, because a message needs one. */
export const NO_DATA = Buffer.of(0)

const REQUIRED = ['specversion', 'id', 'source', 'type']

/** The properties for an event's attributes; undefined if the request is no event. @throws Problem */
export function eventProperties(request: IncomingMessage): Map<string, string> | undefined {
  const { headers } = request
  const names = Object.keys(headers).filter(name => name.startsWith(EVENT_HEADER))
  if (names.length === 0) return undefined
  const missing = REQUIRED.find(attribute => !headers[EVENT_HEADER + attribute])
  if (missing !== undefined) throw invalid(`a CloudEvent needs the header ${EVENT_HEADER}${missing}`)
  const properties = new Map<string, string>()
  for (const name of names) {
    const attribute = name.slice(EVENT_HEADER.length)
    if (!/^[a-z\d]+$/.test(attribute) || /^(?:data)?contenttype$/.test(attribute)) {
      throw invalid(`${quotedName(name)} is no attribute of a CloudEvent; its media type belongs in Content-Type`)
    }
    const [value = '', ...more] = request.headersDistinct[name] ?? []
    // Node.js gives each byte of a header as one character.
    const bytes = Buffer.from(unquoted(value), 'latin1')
    if (more.length > 0 || !isUtf8(bytes)) throw invalid(`there must be one header ${quotedName(name)}, in UTF-8`)
    properties.set(EVENT_PROPERTY + attribute, decoded(bytes.toString()))
  }
  if (headers['content-type']) properties.set(CONTENT_TYPE_PROPERTY, headers['content-type'])
  return properties
}
