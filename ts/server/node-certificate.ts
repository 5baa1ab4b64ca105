/** The certificate with which a node of a cluster connects to the others. */
import { readFileSync } from 'node:fs'
import { readSetting } from '../native.js'
import { brokerConf } from './broker-conf.js'
import { securityOf } from './inherited-security.js'

/**
 * Lines of a broker.conf with which a node presents its server certificate, if it requires client certificates and has
 * none of its own. The other nodes require one too, and would refuse it.
 */
export function defaultClientCertificate(conf: string): string {
  // This also reports a tls.properties that cannot be read.
  if (!('tls.server.need.client.auth' in securityOf(conf))) return ''
  const path = readSetting(conf, 'tls.config.file')
  const properties = path ? readFileSync(path, 'utf8') : ''
  const setting = (key: string): string | undefined =>
    readSetting(conf, key) ?? readSetting(properties, key) ?? undefined
  if (setting('tls.client.certPath') || setting('tls.client.keyPath')) return ''
  return brokerConf({
    'tls.client.certPath': setting('tls.server.certPath'),
    'tls.client.keyPath': setting('tls.server.keyPath'),
    'tls.client.keyPassword': setting('tls.server.keyPassword')
  })
}
