/** Loads AWS's SDK, and sets it up to send only what other providers accept too. */
import type * as S3 from '@aws-sdk/client-s3'
import { toError } from '../../errors.js'
import type { Connections } from '../../proxies/connections.js'

export type Sdk = typeof S3

const PACKAGE = '@aws-sdk/client-s3'
/** Servers without regions expect this one, and the others answer with the right one. */
const DEFAULT_REGION = 'us-east-1'
/** AWS, Alibaba's OSS, Tencent's COS, Huawei's OBS and Volcengine's TOS, which want the bucket in the host name. */
const VIRTUAL_HOSTS = /\.(?:amazonaws\.com(?:\.cn)?|(?:aliyuncs|myqcloud|myhuaweicloud|i?volces)\.com|tencentcos\.cn)$/

/** What AWS's variables and files say. */
export interface Settings {
  /** Undefined for AWS itself. */
  readonly endpoint: URL | undefined
  readonly region: string
  readonly isPathStyle: boolean
}

export async function loadSdk(): Promise<Sdk> {
  try {
    return await import('@aws-sdk/client-s3')
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw cause
    throw new Error(
      `s3:// needs the package ${PACKAGE}: run "npm install ${PACKAGE}", with --global if rocketmq-native is installed globally`,
      { cause }
    )
  }
}

/** Whether the bucket goes into the path. A server of one's own seldom has a host name for each bucket. */
export function isPathStyle(endpoint: URL | undefined, chosenStyle: string | undefined): boolean {
  if (chosenStyle === 'path') return true
  if (chosenStyle === 'virtual') return false
  if (chosenStyle) throw new Error('ROCKETMQ_S3_ADDRESSING_STYLE must be path or virtual')
  return endpoint !== undefined && !VIRTUAL_HOSTS.test(endpoint.hostname)
}

function parseEndpoint(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url !== undefined && /^https?:$/.test(url.protocol) && url.username === '' && url.password === '') return url
  throw new Error(
    'the endpoint of S3 must be a URL without credentials, such as https://s3.example.com: check AWS_ENDPOINT_URL_S3 and AWS_ENDPOINT_URL'
  )
}

export async function readSettings(sdk: Sdk): Promise<Settings> {
  // Only a client knows all the places of these settings. This one sends nothing.
  const { config } = new sdk.S3Client({})
  const configured = await config.serviceConfiguredEndpoint?.()
  const endpoint = configured ? parseEndpoint(configured) : undefined
  // Without a region the SDK throws a plain Error.
  const region = await config.region().catch((error: unknown) => {
    if (process.env['AWS_REGION']) throw new Error(`AWS_REGION is invalid: ${toError(error).message}`)
    return process.env['AWS_DEFAULT_REGION'] || DEFAULT_REGION
  })
  return { endpoint, region, isPathStyle: isPathStyle(endpoint, process.env['ROCKETMQ_S3_ADDRESSING_STYLE']) }
}

/** In AWS's command line these keys beat the profile in AWS_PROFILE, but in its SDK they would not. */
function keysInVariables(): S3.S3ClientConfig['credentials'] {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN } = process.env
  if (!accessKeyId || !secretAccessKey) return undefined
  return { accessKeyId, secretAccessKey, ...(AWS_SESSION_TOKEN && { sessionToken: AWS_SESSION_TOKEN }) }
}

export function createClient(sdk: Sdk, settings: Settings, { agents }: Connections): S3.S3Client {
  const credentials = keysInVariables()
  return new sdk.S3Client({
    ...(credentials && { credentials }),
    requestHandler: agents,
    ...(settings.endpoint && { endpoint: settings.endpoint.href }),
    region: settings.region,
    forcePathStyle: settings.isPathStyle,
    // OSS and COS refuse the checksums that the SDK adds by default.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // The SDK can neither send a stream again nor resume a download, and knows nothing of the lock's lease.
    maxAttempts: 1
  })
}

/** @throws Error if there are none. It leaves out the SDK's message, which can quote a `credential_process`. */
export async function checkCredentials(client: S3.S3Client, place: string): Promise<void> {
  try {
    await client.config.credentials()
  } catch (cause) {
    throw new Error(
      `found no credentials for ${place} (${toError(cause).name}): set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or check AWS_PROFILE or the role of this pod or machine`,
      { cause }
    )
  }
}
