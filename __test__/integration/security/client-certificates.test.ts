/** Clients whose certificate files change while they run. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createServer } from 'node:tls'
import { Admin, type Server, follow, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { TlsSettings } from '../../../ts/remoting/tls-settings.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const pem = (name: string): string => readFileSync(tlsFixture(name), 'utf8')

/** Files that the server accepts, in a directory of their own. */
function files(directory: TemporaryDirectory): { ca: string; cert: string; key: string } {
  const copy = (name: string): string => {
    const path = join(directory.path, name)
    writeFileSync(path, pem(name))
    return path
  }
  return { ca: copy('ca.pem'), cert: copy('client.pem'), key: copy('client.key') }
}

describe('a client with certificates in files', () => {
  let server: Server
  before(async () => {
    const tls = { cert: tlsFixture('server.pem'), key: tlsFixture('server.key'), ca: tlsFixture('ca.pem') }
    server = await startServer({ tls: { ...tls, mode: 'enforcing' } })
  })
  after(() => server.shutdown())

  async function connectAgain(client: RemotingClient): Promise<void> {
    client.leave(server.nameServerAddress)
    await client.invoke(server.nameServerAddress, { code: RequestCode.GET_BROKER_CLUSTER_INFO }, { timeoutMs: 10_000 })
  }

  it('reads its CA again for a new connection, and leaves open ones alone', async t => {
    using directory = new TemporaryDirectory()
    const tls = files(directory)
    const client = new RemotingClient({ tls: new TlsSettings(tls) })
    t.after(() => client.close())
    await connectAgain(client)
    writeFileSync(tls.ca, pem('other-ca.pem'))
    await client.invoke(server.nameServerAddress, { code: RequestCode.GET_BROKER_CLUSTER_INFO }, { timeoutMs: 10_000 })
    await assert.rejects(connectAgain(client), /certificate/)
    writeFileSync(tls.ca, pem('ca.pem'))
    await connectAgain(client)
  })

  it('presents a renewed certificate', async t => {
    using directory = new TemporaryDirectory()
    const tls = files(directory)
    const presented: unknown[] = []
    const options = { cert: pem('server.pem'), key: pem('server.key'), ca: pem('ca.pem'), requestCert: true }
    const peer = createServer(options, socket => {
      presented.push(socket.getPeerCertificate().subject.CN)
      socket.destroy()
    })
    await once(peer.listen(0, '127.0.0.1'), 'listening')
    const client = new RemotingClient({ tls: new TlsSettings(tls) })
    t.after(async () => {
      await client.close()
      peer.close()
    })
    const address = `127.0.0.1:${(peer.address() as AddressInfo).port}`
    await assert.rejects(client.invoke(address, { code: 1 }, { timeoutMs: 10_000 }))
    writeFileSync(tls.cert, pem('server.pem'))
    writeFileSync(tls.key, pem('server.key'))
    await assert.rejects(client.invoke(address, { code: 1 }, { timeoutMs: 10_000 }))
    assert.deepEqual(presented, ['test client', 'test server'])
  })

  it('keeps the previous ones through a broken renewal, and reports each defect once', async t => {
    using directory = new TemporaryDirectory()
    const tls = files(directory)
    const client = new RemotingClient({ tls: new TlsSettings(tls) })
    t.after(() => client.close())
    const reports: string[] = []
    client.setFaultHandler(error => reports.push(error.message))
    const defects: [() => void, RegExp][] = [
      [() => writeFileSync(tls.cert, pem('server.pem')), /tls.key is not the key of .*client.pem/],
      [() => writeFileSync(tls.cert, ''), /tls.cert has no PEM certificate/],
      [() => writeFileSync(tls.key, pem('client.key').slice(0, 90)), /tls.key ends in the middle/],
      [() => writeFileSync(tls.ca, pem('other-ca.pem') + pem('ca.pem').slice(0, 90)), /tls.ca ends in the middle/],
      [() => rmSync(tls.key), /tls.key .*ENOENT/]
    ]
    for (const [damage, report] of defects) {
      damage()
      await connectAgain(client)
      await connectAgain(client)
      assert.equal(reports.length, 1)
      assert.match(reports[0]!, report)
      assert.match(reports.pop()!, /the previous certificates stay in use$/)
      files(directory)
    }
    await connectAgain(client)
    assert.deepEqual(reports, [])
  })

  it('reports to the onError of a producer and of a reader', async () => {
    using directory = new TemporaryDirectory()
    const tls = files(directory)
    const reports: string[] = []
    const onError = (who: string) => (_error: Error, doing: string) => void reports.push(`${who}: ${doing}`)
    await using producer = await startProducer(server, { tls, onError: onError('producer') })
    await using idle = await startProducer(server, { tls, onError: onError('producer') })
    const namesrvAddr = server.nameServerAddress
    await using admin = new Admin({ namesrvAddr, tls })
    await admin.start()
    await admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    await producer.send({ topic: 'Chats', liteTopic: 'a', body: 'hello' })
    const reader = follow({ namesrvAddr, tls, topic: 'Chats', liteTopic: 'a', onError: onError('reader') })
    writeFileSync(tls.cert, '')
    await idle.send({ topic: 'Jobs', body: 'is stored' })
    for await (const _ of reader) break
    await until('both have reported', () => reports.length >= 2)
    assert.deepEqual(reports, ['producer: reloading the TLS certificates', 'reader: reloading the TLS certificates'])
  })

  it('shares its connections with a client that was created after a renewal', async () => {
    using directory = new TemporaryDirectory()
    const options = { tls: files(directory), instanceName: 'shared' }
    await using _ = await startProducer(server, options)
    writeFileSync(options.tls.ca, pem('other-ca.pem') + pem('ca.pem'))
    await using second = await startProducer(server, { ...options, producerGroup: 'second' })
    assert.equal((await second.send({ topic: 'Orders', body: 'paid' })).sendStatus, 'SEND_OK')
  })
})
