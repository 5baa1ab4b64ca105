/** The options of servers, clusters and virtual clocks. */
import { join } from 'node:path'
import { after } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Broker, NameServer, type Server, VirtualClock, startCluster, startServer } from '../../../ts/index.js'
import { means, meant, refused } from '../../support/meant.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'

const home = new TemporaryDirectory()
after(() => home[Symbol.dispose]())

/** Passes a value that the types forbid. */
const untyped = (value: unknown): never => value as never

/** Starts a server, and returns what `read` finds. */
function server(options: unknown, read: (server: Server) => unknown = () => 'started') {
  return async () => {
    await using started = await startServer(untyped(options))
    return read(started)
  }
}

const stopped = (start: () => Promise<{ shutdown(): unknown }>) => async () => (await start()).shutdown()
const broker = (options: unknown) => stopped(() => Broker.start(untyped(options)))
const nameServer = (options: object) => stopped(() => NameServer.start({ port: 0, ...options }))
const cluster = (options: unknown) => stopped(() => startCluster(untyped(options)))

const dataDir = join(home.path, 'my data')
const pair = { accessKey: 'node', secretKey: 'a secret of the nodes' }
const certificate = { cert: pathToFileURL(tlsFixture('server.pem')), key: pathToFileURL(tlsFixture('server.key')) }
const nameOf = ({ brokers }: Server) => brokers[0]!.brokerName

meant('startServer()', [
  ['null as the options', server(null), refused(/must be an object, not null/)],
  ['a port as the options', server(9876), refused(/must be an object, not 9876/)],
  ['a Map as the options', server(new Map([['dataDir', dataDir]])), refused(/must be an object, not .* Map/)],
  ['a promise as the options', server(Promise.resolve({})), refused(/must be an object, not .* Promise/)],
  ['a misspelt name', server({ nameserverPort: 0 }), refused(/did you mean nameServerPort/)],
  ['directory', server({ directory: dataDir }), refused(/did you mean dataDir/)],
  ['a port as text', server({ port: '0' }), refused(/did you mean 0/)],
  ['null as a port', server({ grpcPort: null }), refused(/a whole number, not null/)],
  ['a boolean as text', server({ allowUnsecured: 'false' }), refused(/true or false/)],
  ['a name as the host', server({ host: 'localhost' }), refused(/must be an IP address/)],
  ['a URL as advertise', server({ advertise: 'tcp://mq.example' }), refused(/a host name or an IP address/)],
  ['true as the clock', server({ clock: true }), refused(/'virtual', 'system' or a VirtualClock/)],
  ['a logger as onEvent', server({ onEvent: console }), refused(/onEvent must be a function/)]
])

meant('a data directory', [
  ['a URL', server({ dataDir: pathToFileURL(dataDir) }, started => started.dataDir), means(dataDir)],
  ['the text of a URL', server({ dataDir: pathToFileURL(dataDir).href }), refused(/a URL object/)],
  ['the URL of a bucket', server({ dataDir: new URL('s3://bucket/data') }), refused(/a local path or a URL object/)],
  ['a path that begins with ~', server({ dataDir: '~/data' }), refused(/only a shell expands/)],
  ['bytes', server({ dataDir: Buffer.from(dataDir) }), refused(/must be a directory/)]
])

meant('settings', [
  ['a Map', server({ config: new Map([['brokerName', 'mapped']]) }, nameOf), means('mapped')],
  ['a bigint', server({ config: { brokerName: 7n } }, nameOf), means('7')],
  ['pairs', server({ config: [['brokerName', 'paired']] }), refused(/must be an object with settings/)],
  ['a promise', server({ config: Promise.resolve({}) }), refused(/must be an object with settings/)],
  ['null as a value', server({ config: { brokerName: null } }), refused(/not null for brokerName/)],
  ['a list as a value', server({ config: { deleteWhen: [4, 5] } }), refused(/not a list of number for deleteWhen/)],
  ['a path as configText', server({ configText: '/etc/broker.conf' }), refused(/contents .*, not its path/)],
  ['a path of Windows as configText', server({ configText: 'C:\\mq\\broker.conf' }), refused(/not its path/)],
  ['one setting with a colon', server({ configText: 'brokerName:colon' }, nameOf), means('colon')],
  ['bytes as configText', server({ configText: Buffer.from('a=b') }), refused(/must be a string, not .* Buffer/)]
])

meant('the security of a server', [
  ['URLs of certificates', server({ tls: certificate }, started => started.security.tlsMode), means('enforcing')],
  ['a Map as tls', server({ tls: new Map([['mode', 'enforcing']]) }), refused(/tls must be an object with any of/)],
  ['true as tls', server({ tls: true }), refused(/tls must be an object with any of/)],
  ["Node's requestCert", server({ tls: { requestCert: true } }), refused(/tls has no option requestCert/)],
  ['a list as auth', server({ auth: [] }), refused(/auth must be an object with any of/)],
  ['a user name as admin', server({ auth: { admin: { username: 'a', password: 'b' } } }), refused(/accessKey and/)],
  [
    'a misspelt second pair',
    server({ nameServerCredentials: { ...pair, alsoAccepts: pair } }),
    refused(/did you mean alsoAccept/)
  ]
])

meant('lists of servers', [
  ['a Set of peers', server({ peers: new Set(['127.0.0.1']) }), refused(/peers must be a list of host/)],
  ['peers as one text', server({ peers: '127.0.0.1,127.0.0.2' }), refused(/peers must be a list of host/)],
  ['peers in one entry', server({ peers: ['127.0.0.1,127.0.0.2'] }), refused(/an entry of its own for each node/)],
  ['ports as name servers', server({ nameServers: [9876] }), refused(/a list of host:port/)],
  ['namesrvAddr', server({ namesrvAddr: '127.0.0.1:1' }), refused(/did you mean nameServers/)]
])

meant('the other servers', [
  ['a path as the options of a broker', broker('broker.conf'), refused(/must be an object/)],
  ["a path as a broker's configText", broker({ configText: 'broker.conf' }), refused(/not its path/)],
  ["~ in a name server's directory", nameServer({ dataDir: '~/data' }), refused(/only a shell expands/)],
  ["a path as a name server's configText", nameServer({ configText: 'namesrv.conf' }), refused(/not its path/)],
  ['a size as the options of a cluster', cluster(3), refused(/must be an object, not 3/)],
  ['a list as the options of a cluster', cluster([]), refused(/must be an object, not a list/)],
  ['the size of a cluster as text', cluster({ replicas: '3' }), refused(/did you mean 3/)],
  ['a Set as the settings of a cluster', cluster({ config: new Set() }), refused(/must be an object with settings/)]
])

function advancedMs(duration: unknown) {
  return () => {
    const clock = new VirtualClock(0)
    clock.advance(untyped(duration))
    return clock.now.getTime()
  }
}

meant('a virtual clock', [
  ['a fraction of an hour', advancedMs('1.1h'), means(3_960_000)],
  ['a fraction of a millisecond', advancedMs('0.5ms'), refused(/whole milliseconds/)],
  ['digits without a unit', advancedMs('90'), refused(/a duration is '2h'/)],
  ['a unit in words', advancedMs('2 hours'), refused(/a duration is '2h'/)],
  ['null as the duration', advancedMs(null), refused(/a duration is '2h'/)]
])
