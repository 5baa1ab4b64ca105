/** The TLS with which a node of a cluster connects to the others. */
import { readFileSync } from 'node:fs'
import { ConfigError } from '../errors.js'
import { readSetting } from '../native.js'
import { brokerConf } from './broker-conf.js'
import { securityOf } from './security-settings.js'

/**
 * Lines of a broker.conf with which a node presents its server certificate, if it requires client certificates and has
 * none of its own. The other nodes require one too, and would refuse it.
 */
export function defaultClientCertificate(conf: string): string {
  // This also reports a tls.properties that cannot be read.
  if (!('tls.server.need.client.auth' in securityOf(conf))) return ''
  const setting = tlsSettings(conf)
  if (setting('tls.client.certPath') || setting('tls.client.keyPath')) return ''
  return brokerConf({
    'tls.client.certPath': setting('tls.server.certPath'),
    'tls.client.keyPath': setting('tls.server.keyPath'),
    'tls.client.keyPassword': setting('tls.server.keyPassword')
  })
}

/** @throws ConfigError if the node requires TLS, but would connect to the others without */
export function checkOutgoingTls(conf: string): void {
  if (!('tls.server.mode' in securityOf(conf))) return
  const setting = tlsSettings(conf)
  if (['tls.enable', 'useTLS'].some(key => setting(key)?.toLowerCase() === 'true')) return
  throw new ConfigError(
    'with TLS enforced, the peers need a CA to verify each other: set tls.nameServerCa (--name-server-ca), or ' +
      "accept plain connections with tls.mode 'permissive' (--tls-mode permissive)"
  )
}

/** Reads a setting from `conf`, or else from its tls.properties. */
function tlsSettings(conf: string): (key: string) => string | undefined {
  const path = readSetting(conf, 'tls.config.file')
  const properties = path ? readFileSync(path, 'utf8') : ''
  return key => readSetting(conf, key) ?? readSetting(properties, key) ?? undefined
}
