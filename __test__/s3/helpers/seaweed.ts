/** A real S3 server on loopback: SeaweedFS, with static keys. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  S3Client,
  paginateListObjectsV2
} from '@aws-sdk/client-s3'
import { condaProgram } from '../../support/conda.js'
import { OwnedProcess, TemporaryDirectory, ownedUntilExit } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'

export const SEAWEED_VERSION = '4.18'
export const BUCKET = 'backups'
/** May list, read, write and delete in {@link BUCKET}. */
export const WRITER = { accessKeyId: 'writer', secretAccessKey: 'secret-of-the-writer' }
export const READER = { accessKeyId: 'reader', secretAccessKey: 'secret-of-the-reader' }
export const ADMIN = { accessKeyId: 'admin', secretAccessKey: 'secret-of-the-admin' }

const ACTIONS = [
  [ADMIN, ['Admin', 'List', 'Read', 'Write']],
  [WRITER, ['List', 'Read', 'Write']],
  [READER, ['List', 'Read']]
] as const

// The SDK in this process, and in those that it starts, must not find the account or the machine of whoever runs this.
for (const name of Object.keys(process.env))
  if (/^(?:AWS_|ROCKETMQ_S3_|https?_proxy)/i.test(name)) delete process.env[name]
Object.assign(process.env, {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: join(__dirname, 'absent'),
  AWS_SHARED_CREDENTIALS_FILE: join(__dirname, 'absent')
})

/** The variables that point a command at a server. */
export function envOf(endpoint: string, keys = WRITER): Record<string, string | undefined> {
  return {
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ACCESS_KEY_ID: keys.accessKeyId,
    AWS_SECRET_ACCESS_KEY: keys.secretAccessKey
  }
}

/** Its methods reach the bucket without the code under test. */
export class Seaweed {
  readonly #directory = new TemporaryDirectory()
  readonly #client: S3Client
  #process: OwnedProcess | undefined

  /** Resolves when {@link BUCKET} takes objects. */
  static async start(): Promise<Seaweed> {
    const port = await freePort()
    const server = new Seaweed(`http://127.0.0.1:${port}`)
    await server.#start(port)
    return server
  }

  private constructor(readonly endpoint: string) {
    this.#client = new S3Client({ endpoint, region: 'us-east-1', credentials: ADMIN, maxAttempts: 1 })
  }

  async #start(port: number): Promise<void> {
    const path = (name: string): string => join(this.#directory.path, name)
    const identities = ACTIONS.map(([{ accessKeyId, secretAccessKey }, actions]) => ({
      name: accessKeyId,
      credentials: [{ accessKey: accessKeyId, secretKey: secretAccessKey }],
      actions
    }))
    writeFileSync(path('s3.json'), JSON.stringify({ identities }))
    mkdirSync(path('data'))
    const flags: Record<string, string | number | boolean> = {
      dir: path('data'),
      ip: '127.0.0.1',
      'ip.bind': '127.0.0.1',
      'master.telemetry': false,
      'master.volumeSizeLimitMB': 30_000,
      'volume.max': 100,
      'volume.minFreeSpace': 0,
      'filer.localSocket': path('filer.sock'),
      s3: true,
      's3.config': path('s3.json'),
      's3.localSocket': path('s3.sock'),
      's3.port.iceberg': 0
    }
    for (const part of ['s3', 'master', 'volume', 'filer']) {
      const first = part === 's3' ? port : await freePort()
      Object.assign(flags, { [`${part}.port`]: first, [`${part}.port.grpc`]: first + 1 })
      // It creates this wherever its directory is, and leaves it when it is killed.
      ownedUntilExit(() => rmSync(`/tmp/seaweedfs-${part}-grpc-${first + 1}.sock`, { force: true }))
    }
    const words = Object.entries(flags).map(([flag, value]) => `-${flag}=${value}`)
    const weed = await condaProgram('seaweedfs', SEAWEED_VERSION, 'weed')
    // One volume is enough, and it would create seven.
    const env = { TMPDIR: path(''), WEED_MASTER_VOLUME_GROWTH_COPY_1: '1' }
    const server = new OwnedProcess(weed, ['server', ...words], { cwd: path(''), env })
    this.#process = server

    const create = () => this.#client.send(new CreateBucketCommand({ Bucket: BUCKET }))
    await until('SeaweedFS creates a bucket', create, { everyMs: 200 }).catch(() => assert.fail(server.output))
    // After its first upload, a new server holds up the next ones for about 15 seconds, and then fails them.
    const store = (index: number) => this.put(`ready/${index}`, Buffer.alloc(100_000))
    await until('SeaweedFS stores an object', () => store(0).then(() => true))
    await until('SeaweedFS stores several at once', () => Promise.all([1, 2, 3, 4, 5, 6].map(store)))
  }

  /** The keys that start so. */
  async keys(prefix: string): Promise<string[]> {
    const keys = []
    for await (const page of paginateListObjectsV2({ client: this.#client }, { Bucket: BUCKET, Prefix: prefix }))
      keys.push(...(page.Contents ?? []).map(({ Key }) => Key!))
    return keys
  }

  async get(key: string): Promise<Buffer> {
    const { Body } = await this.#client.send(new GetObjectCommand({ Bucket: BUCKET, Key: key }))
    return Buffer.from(await Body!.transformToByteArray())
  }

  async put(key: string, bytes: Buffer): Promise<void> {
    await this.#client.send(new PutObjectCommand({ Bucket: BUCKET, Key: key, Body: bytes }))
  }

  async remove(key: string): Promise<void> {
    await this.#client.send(new DeleteObjectCommand({ Bucket: BUCKET, Key: key }))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#client.destroy()
    await this.#process?.kill()
    this.#directory[Symbol.dispose]()
  }
}
