/** Applies a client's options `tls` and `credentials` to gRPC. */
import { createHmac, createPrivateKey } from 'node:crypto'
import type { OutgoingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import { connect, isIP } from 'node:net'
import { checkServerIdentity, connect as connectTls } from 'node:tls'
import type { NativeTls } from '../../native.js'
import type { SessionCredentials } from '../../remoting/session-credentials.js'
import { revealCredentials } from '../../remoting/session-credentials.js'

/** Begins to connect to `host:port`. */
export function openSocket(address: string, tls: NativeTls | undefined): Socket {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
  const port = Number(address.slice(colon + 1))
  if (tls === undefined) return connect({ host, port })
  const { authorities, certificate, privateKey, serverName = host, verifyCertificate, verifyName } = tls
  return connectTls({
    host,
    port,
    ALPNProtocols: ['h2'],
    ca: authorities,
    ...(certificate !== undefined && privateKey !== undefined && { cert: certificate, key: pemOf(privateKey) }),
    ...(isIP(serverName) === 0 && { servername: serverName }),
    rejectUnauthorized: verifyCertificate,
    checkServerIdentity: (_, peer) => (verifyName ? checkServerIdentity(serverName, peer) : undefined)
  })
}

function pemOf(key: Buffer): string | Buffer {
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' }).export({ format: 'pem', type: 'pkcs8' })
}

/** The headers that sign a call (`auth/authentication/builder/DefaultAuthenticationContextBuilder.java`). */
export function signatureOf(credentials: SessionCredentials | undefined): OutgoingHttpHeaders {
  if (credentials === undefined) return {}
  const { accessKey, secretKey, securityToken } = revealCredentials(credentials)
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '')
  const signature = createHmac('sha1', secretKey).update(time).digest('hex').toUpperCase()
  return {
    'x-mq-date-time': time,
    authorization: `MQv2-HMAC-SHA1 Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`,
    ...(securityToken !== undefined && { 'x-mq-session-token': securityToken })
  }
}
