/** How commands reach a bucket, with mocks of S3 and of a proxy: the route, the credentials, and advice on refusals. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, type RequestListener, type Server, createServer, request } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { type AddressInfo, type Socket, connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { createSelfSigned } from '../../../ts/native.js'
import { Cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'

const LISTING = '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>'
const ROLE =
  '<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>of-role</AccessKeyId>' +
  '<SecretAccessKey>secret</SecretAccessKey></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>'
const OWN_VARIABLES = Object.keys(process.env).filter(name => /^AWS_|_PROXY$/i.test(name))

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** An empty bucket that also issues a role's credentials, and a proxy that leads only there. */
async function setUp(scheme: 'http' | 'https') {
  const directory = new TemporaryDirectory()
  const file = (name: string, content: string): string => {
    writeFileSync(join(directory.path, name), content)
    return join(directory.path, name)
  }
  const state = {
    signers: [] as string[],
    proxied: [] as IncomingMessage[],
    refusal: undefined as { status: number; code: string; message: string } | undefined,
    /** Instead of opening a tunnel. */
    onConnect: undefined as ((socket: Socket) => void) | undefined
  }
  const serve: RequestListener = (incoming, response) =>
    void text(incoming).then(() => {
      if (incoming.method === 'POST') return response.end(ROLE)
      state.signers.push(/Credential=([^/]+)/.exec(incoming.headers.authorization!)![1]!)
      if (state.refusal === undefined) return response.end(LISTING)
      const { status, code, message } = state.refusal
      return response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`)
    })
  const { certificate, key } = createSelfSigned(['127.0.0.1'])
  const bucket = scheme === 'http' ? createServer(serve) : createSecureServer({ cert: certificate, key }, serve)
  const port = await listen(bucket)
  const proxy = createServer((incoming, response) => {
    state.proxied.push(incoming)
    const { pathname, search } = new URL(incoming.url!)
    const { method, headers } = incoming
    const options = { host: '127.0.0.1', port, path: pathname + search, method, headers, agent: false }
    incoming.pipe(request(options, reply => reply.pipe(response.writeHead(reply.statusCode!, reply.headers))))
  }).on('connect', (incoming: IncomingMessage, socket: Socket) => {
    state.proxied.push(incoming)
    socket.on('error', () => undefined)
    if (state.onConnect !== undefined) return state.onConnect(socket)
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    socket.pipe(connect(port, '127.0.0.1').on('error', () => socket.destroy())).pipe(socket)
  })
  const proxyUrl = `http://me:secret-of-mine@127.0.0.1:${await listen(proxy)}`
  const env = {
    ...Object.fromEntries(OWN_VARIABLES.map(name => [name, undefined])),
    AWS_ENDPOINT_URL: `${scheme}://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: 'of-variables',
    AWS_SECRET_ACCESS_KEY: 'secret',
    AWS_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: file('config', ''),
    AWS_SHARED_CREDENTIALS_FILE: file('keys', '[daily]\naws_access_key_id=of-profile\naws_secret_access_key=secret\n'),
    NODE_EXTRA_CA_CERTS: file('ca.pem', certificate)
  }
  const list = (more: NodeJS.ProcessEnv): Cli => new Cli(['snapshots', 's3://backups/mq'], { ...env, ...more })
  return Object.assign(state, {
    file,
    list,
    port,
    viaProxy: { [`${scheme.toUpperCase()}_PROXY`]: proxyUrl },
    async lists(more: NodeJS.ProcessEnv): Promise<void> {
      const command = list(more)
      assert.deepEqual([await command.exited(), command.stderr], [0, ''])
    },
    [Symbol.dispose]() {
      for (const server of [bucket, proxy]) server.close().closeAllConnections()
      directory[Symbol.dispose]()
    }
  })
}

describe('a bucket', { concurrency: 2 }, () => {
  for (const scheme of ['http', 'https'] as const)
    it(`with ${scheme} is reached through the proxy, unless NO_PROXY has it`, async () => {
      using mock = await setUp(scheme)
      await mock.lists({ ...mock.viaProxy, NO_PROXY: 'localhost,127.0.0.0/8' })
      assert.equal(mock.proxied.length, 0)
      await mock.lists(mock.viaProxy)
      const { url, headers } = mock.proxied[0]!
      assert.ok(url!.includes(`127.0.0.1:${mock.port}`), url)
      assert.equal(headers['proxy-authorization'], `Basic ${btoa('me:secret-of-mine')}`)
    })

  it("gets a role's credentials through the proxy too", async () => {
    using mock = await setUp('http')
    const role = { AWS_ROLE_ARN: 'arn:aws:iam::1:role/mq', AWS_WEB_IDENTITY_TOKEN_FILE: mock.file('token', 'mock') }
    await mock.lists({ ...mock.viaProxy, ...role, AWS_ACCESS_KEY_ID: undefined })
    assert.deepEqual([mock.proxied[0]!.method, mock.signers[0]], ['POST', 'of-role'])
  })

  it('behind a proxy that fails has an error that names the proxy, and not its password', async () => {
    using mock = await setUp('https')
    const failures: [string, RegExp][] = [
      ['HTTP/1.1 407 No\r\n\r\n', /the proxy http:\/\/127\S+ needs a valid user and password/],
      ['HTTP/1.1 403 No\r\n\r\n', /through the proxy http:\/\/127\S+ failed \(status 403\); check HTTPS_PROXY/],
      ['HTTP/1.1 403 No\r\nContent-Length: 13\r\n\r\n<html></html>', /through the proxy .* \(status 403\)/],
      ['', /through the proxy http:\/\/127\S+ failed/]
    ]
    for (const [response, message] of failures) {
      mock.onConnect = socket => socket.end(response)
      await mock.list(mock.viaProxy).failsWith(message)
    }
    await mock.list({ HTTPS_PROXY: `127.0.0.1:${await freePort()}` }).failsWith(/through the proxy .*ECONNREFUSED/)
    await mock.list({ HTTPS_PROXY: 'socks5://127.0.0.1' }).failsWith(/HTTPS_PROXY must be a URL such as/)
  })

  it('is used with the keys in the variables, and only without them with those of the profile', async () => {
    using mock = await setUp('http')
    await mock.lists({ AWS_PROFILE: 'daily' })
    await mock.lists({ AWS_PROFILE: 'daily', AWS_ACCESS_KEY_ID: undefined })
    assert.deepEqual([...new Set(mock.signers)], ['of-variables', 'of-profile'])
  })

  it('that refuses for its KMS key or for lack of space has that remedy, also behind a proxy', async () => {
    using mock = await setUp('http')
    const refusals: [number, string, string, RegExp][] = [
      [403, 'AccessDenied', 'not authorized to perform: kms:Decrypt', /KMS key cannot be used/],
      [400, 'KMS.DisabledException', 'disabled', /KMS key cannot be used/],
      [403, 'AccessDenied', 'Access Denied', /needs s3:ListBucket/],
      [507, 'XMinioStorageFull', 'full', /out of space/]
    ]
    for (const [status, code, message, advice] of refusals) {
      mock.refusal = { status, code, message }
      await mock.list(mock.viaProxy).failsWith(advice)
    }
  })
})
