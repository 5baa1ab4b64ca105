/** A gRPC client made from the .proto files of Apache's SDK, for requests that no SDK would send. */
import { createHmac, randomUUID } from 'node:crypto'
import { on } from 'node:events'
import { join } from 'node:path'
import { type ChannelCredentials, Client, Metadata, credentials } from '@grpc/grpc-js'
import { type ServiceDefinition, loadSync } from '@grpc/proto-loader'
import { repositoryRoot } from '../repository.js'

export const PROTO_DIRECTORY = join(repositoryRoot(), 'node_modules', 'rocketmq-client-nodejs', 'proto')
export const SERVICE_PROTO = 'apache/rocketmq/v2/service.proto'

const SERVICE = loadSync(SERVICE_PROTO, { includeDirs: [PROTO_DIRECTORY], enums: String, longs: Number, arrays: true })[
  'apache.rocketmq.v2.MessagingService'
] as ServiceDefinition

/** A decoded protobuf message. It has no static type, because the .proto files are loaded at run time. */
// oxlint-disable-next-line typescript/no-explicit-any
export type Decoded = any

export interface GrpcOptions {
  clientId?: string
  accessKey?: string
  secretKey?: string
  tls?: ChannelCredentials
  metadata?: Record<string, string>
}

export const message = (topic: string, body: string | Buffer, system: object = {}, userProperties: object = {}) => ({
  topic: { name: topic },
  body: Buffer.from(body),
  userProperties,
  systemProperties: { messageId: randomUUID(), ...system }
})

/** A request as it is in the body of a call. */
export function framed(method: string, request: object): Buffer {
  const encoded = SERVICE[method]!.requestSerialize(request)
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(encoded.length, 1)
  return Buffer.concat([prefix, encoded])
}

export class GrpcClient implements Disposable {
  readonly #client: Client
  readonly #metadata = new Metadata()

  constructor(
    readonly address: string,
    { clientId = randomUUID(), accessKey, secretKey = '', tls, metadata = {} }: GrpcOptions = {}
  ) {
    this.#client = new Client(address, tls ?? credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_http_proxy': 0,
      ...(tls && { 'grpc.ssl_target_name_override': 'broker.test' })
    })
    const date = '20260102T030405Z'
    const signature = createHmac('sha1', secretKey).update(date).digest('hex')
    if (clientId !== '') this.#metadata.set('x-mq-client-id', clientId)
    this.#metadata.set('x-mq-date-time', date)
    for (const [name, value] of Object.entries(metadata)) this.#metadata.set(name, value)
    if (accessKey === undefined) return
    const fields = `Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`
    this.#metadata.set('authorization', `MQv2-HMAC-SHA1 ${fields}`)
  }

  /** A buffer is sent as it is. */
  call(method: string, request: object): Promise<Decoded> {
    const { path, requestSerialize, responseDeserialize } = SERVICE[method]!
    const encode = (value: object) => (Buffer.isBuffer(value) ? value : requestSerialize(value))
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(path, encode, responseDeserialize, request, this.#metadata, (error, response) =>
        error ? reject(error) : resolve(response)
      )
    })
  }

  /** The name of the response's status code. */
  async code(method: string, request: object): Promise<string> {
    return (await this.call(method, request)).status.code
  }

  route(topic: string, addresses = [this.address]): Promise<Decoded> {
    const parsed = addresses.map(address => ({ host: address.split(':')[0], port: Number(address.split(':')[1]) }))
    return this.call('QueryRoute', { topic: { name: topic }, endpoints: { scheme: 'IPv4', addresses: parsed } })
  }

  send(...messages: object[]): Promise<Decoded> {
    return this.call('SendMessage', { messages })
  }

  /** Without a wait by default. */
  async receive(topic: string, group: string, fields: object = {}, signal?: AbortSignal) {
    const { path, requestSerialize, responseDeserialize } = SERVICE['ReceiveMessage']!
    const request = {
      group: { name: group },
      messageQueue: { topic: { name: topic } },
      batchSize: 32,
      invisibleDuration: { seconds: 30 },
      longPollingTimeout: { seconds: 0 },
      ...fields
    }
    const call = this.#client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      this.#metadata
    )
    signal?.addEventListener('abort', () => call.cancel())
    const parts: Decoded[] = await call.toArray()
    const messages: Decoded[] = parts.flatMap(part => part.message ?? [])
    return { code: parts[0].status.code as string, messages, bodies: messages.map(({ body }) => String(body)) }
  }

  ack(topic: string, group: string, ...handles: string[]): Promise<Decoded> {
    const entries = handles.map(receiptHandle => ({ receiptHandle }))
    return this.call('AckMessage', { topic: { name: topic }, group: { name: group }, entries })
  }

  /** Opens a telemetry stream with these settings, and returns a function that waits for the next command. */
  telemetry(settings: object): () => Promise<Decoded> {
    const { path, requestSerialize, responseDeserialize } = SERVICE['Telemetry']!
    const call = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, this.#metadata)
    // The stream fails when the test ends.
    call.on('error', () => undefined).write({ settings })
    const commands = on(call, 'data')
    return async () => (await commands.next()).value![0]
  }

  [Symbol.dispose](): void {
    this.#client.close()
  }
}
