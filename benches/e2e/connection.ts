import type { SessionCredentialsInit } from '../../ts/index.js'

/** The options by which a client of ours reaches a server. With credentials it uses TLS too. */
export function connectionOf(namesrvAddr: string, credentials?: SessionCredentialsInit) {
  return { namesrvAddr, credentials, tls: credentials && { rejectUnauthorized: false } }
}

export type Connection = ReturnType<typeof connectionOf>
