/** The broker's protobuf messages are declared in Rust. This compares them with the .proto files of Apache's SDK. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Enum, type Field, Root, type Type } from 'protobufjs'
import { PROTO_DIRECTORY, SERVICE_PROTO } from '../support/clients/grpc.js'
import { repositoryRoot } from '../support/repository.js'

const root = new Root()
root.resolvePath = (_origin, target) => join(PROTO_DIRECTORY, target)
root.loadSync(SERVICE_PROTO, { keepCase: true }).resolveAll()

const read = (file: string) => readFileSync(join(repositoryRoot(), 'crates/broker/src/grpc', file), 'utf8')
const rust = ['definition', 'enums', 'service'].map(name => read(`proto/${name}.rs`)).join('')
const items = (kind: string) =>
  new Map([...rust.matchAll(new RegExp(`${kind} (\\w+) \\{([^}]*)\\}`, 'g'))].map(([, name, body]) => [name!, body!]))
const plain = (name: string) => name.replace(/^r#|_/g, '').toLowerCase()

/** Commands that this broker never sends. */
const OMITTED = new Set(['reconnect_endpoints_command'])

/** Each field of a struct, or variant of a oneof, as `name: attribute type`. */
function declared(body: string): string[] {
  return [...body.matchAll(/#\[prost\((.*)\)\]\s+(?:pub\(crate\) )?([\w#]+)(?:: |\()(.*?)\)?,\n/g)].flatMap(
    ([, attribute, name, type]) => {
      const [, oneof, tags] = /oneof = "(\w+)", tags = "(.*)"/.exec(attribute!) ?? []
      if (oneof === undefined) {
        const message = attribute!.startsWith('message') ? ` ${plain(/(\w+)>*$/.exec(type!)![1]!)}` : ''
        return [`${plain(name!)}: ${attribute}${message}`]
      }
      const variants = items('enum').get(oneof)!
      assert.equal([...variants.matchAll(/tag = "(\d+)"/g)].map(([, tag]) => tag).join(', '), tags)
      return declared(variants)
    }
  )
}

function expected({ name, id, type, resolvedType, map, repeated, partOf, options }: Field): string {
  const isOptional = options?.['proto3_optional'] === true
  const isMessage = resolvedType !== null && !(resolvedType instanceof Enum)
  let kind = type === 'bytes' ? 'bytes = "bytes"' : type
  if (resolvedType instanceof Enum) kind = `enumeration = "${resolvedType.name}"`
  if (isMessage) kind = 'message'
  if (map) kind = `btree_map = "string, ${type}"`
  if (repeated) kind += ', repeated'
  else if (isOptional || (isMessage && !partOf)) kind += ', optional'
  return `${plain(name)}: ${kind}, tag = "${id}"${isMessage ? ` ${plain(resolvedType.name)}` : ''}`
}

describe("the broker's gRPC messages", () => {
  it("have the fields, numbers and types of Apache's", () => {
    const structs = items('struct')
    assert.ok(structs.size > 40)
    for (const [name, body] of structs) {
      const type: Type = root.lookupType(`apache.rocketmq.v2.${name === 'Ua' ? 'UA' : name}`)
      const fields = type.fieldsArray.filter(field => !OMITTED.has(field.name))
      assert.deepEqual(declared(body), fields.map(expected), name)
    }
  })

  it("have the enum values of Apache's", () => {
    const enums = [...items('enum')].filter(([, body]) => !body.includes('prost'))
    assert.ok(enums.length > 10)
    for (const [name, body] of enums) {
      const ours = [...body.matchAll(/(\w+) = (\d+)/g)].map(([, key, value]) => [plain(key!), Number(value)])
      const theirs = Object.entries(
        root.lookupEnum(`apache.rocketmq.v2.${name === 'Policy' ? 'OffsetOption.Policy' : name}`).values
      )
      const withoutPrefix = (key: string) => plain(key.replace(/.*(?=UNSPECIFIED)|^SOURCE_/, ''))
      assert.deepEqual(
        ours,
        theirs.map(([key, value]) => [withoutPrefix(key), value]),
        name
      )
    }
  })

  it("can respond to every method with a status alone, which Apache's responses have in field 1", () => {
    const methods = root.lookupService('MessagingService').methodsArray
    for (const { name, resolvedResponseType } of methods) {
      assert.equal(resolvedResponseType!.fieldsById[1]!.resolvedType!.name, 'Status', name)
    }
    const missing = methods.map(({ name }) => name).filter(name => !read('service.rs').includes(`"${name}"`))
    assert.deepEqual(missing, ['PullMessage', 'UpdateOffset', 'GetOffset', 'QueryOffset'])
  })
})
