/** A request with millions of empty elements costs a server about its size, on every port. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { deflateSync } from 'node:zlib'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { type Cli, spawnCli } from '../../support/cli.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { answers, rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'
import { onLinux } from '../helpers/held-files.js'

const CAP_MB = 200
const BYTES = 15_000_000
const [REGISTER_BROKER, RAFT_REQUEST, BATCH_ACK, CREATE_GROUPS] = [103, 21_000, 200_151, 225]
const TOO_MANY = /more than 500000 elements/

const repeated = (element: string, bytes = BYTES) => element.repeat(bytes / element.length)
const numbered = (element: (name: string) => string) =>
  Array.from({ length: BYTES / element('12345').length }, (_, at) => element(at.toString(36))).join('')
const portOf = (address: string) => Number(address.split(':')[1])

/** Fails if the process has needed more than the cap at any moment of `request`. */
async function withinCap<T>({ pid }: Cli, request: () => Promise<T>): Promise<T> {
  const peakMb = () => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024
  // Resets the peak.
  writeFileSync(`/proc/${pid}/clear_refs`, '5')
  const formerMb = peakMb()
  const response = await request()
  assert.ok(peakMb() - formerMb < CAP_MB, `it took ${Math.round(peakMb() - formerMb)} MB`)
  return response
}

const int = (value: number) => Buffer.from(value.toString(16).padStart(8, '0'), 'hex')
const part = (text: string) => Buffer.concat([int(text.length), Buffer.from(text)])

function compressedRegistration(topics: number): Buffer {
  const lines = Array.from({ length: topics }, (_, at) => part(`${at} 1 1 6 MULTI_TAG`))
  return deflateSync(Buffer.concat([part('{}'), int(topics), ...lines, part('[]')]))
}

describe('a server refuses, without building its elements,', onLinux, () => {
  const directory = new TemporaryDirectory()
  let server: Cli
  let addresses: Record<'broker' | 'nameServer', string>
  before(async () => {
    const ports = ['--port', '0', '--name-server-port', '0', '--grpc-port', '0']
    server = spawnCli(['broker', ...ports, '--data', directory.path])
    addresses = await server.untilServing()
  })
  after(async () => {
    await server[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  const topic = { topic: 'T', defaultTopic: 'T', readQueueNums: '1', writeQueueNums: '1', perm: '6', order: 'false' }
  const broker = { brokerName: 'b', brokerAddr: '127.0.0.1:1', clusterName: 'c', haServerAddr: '', brokerId: '0' }
  const requests: Record<string, () => [keyof typeof addresses, number, Record<string, string>, string, RegExp]> = {
    acknowledgements: () => ['broker', BATCH_ACK, {}, `{"acks":[${repeated('{},')}]}`, TOO_MANY],
    subscriptions: () => {
      const body = `{"consumerDataSet":[{"subscriptionDataSet":[${repeated('{},')}]}]}`
      return ['broker', RequestCode.HEART_BEAT, {}, body, TOO_MANY]
    },
    'groups of a client with a long id': () => {
      const groups = Array.from({ length: 1_000 }, (_, at) => ({ groupName: `g${at}` }))
      const body = JSON.stringify({ clientID: repeated('x', 1e6), producerDataSet: groups })
      return ['broker', RequestCode.HEART_BEAT, {}, body, /bytes of a client id/]
    },
    locks: () => ['broker', RequestCode.LOCK_BATCH_MQ, {}, `{"mqSet":[${repeated('{},')}]}`, TOO_MANY],
    'new groups': () => ['broker', CREATE_GROUPS, {}, `{"groupConfigList":[${repeated('{},')}]}`, TOO_MANY],
    'new topics': () => {
      const body = `{"topicConfigList":[${repeated('{"attributes":{"a":""}},')}]}`
      return ['broker', RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, {}, body, TOO_MANY]
    },
    'attributes in a header': () => {
      const fields = { ...topic, topicFilterType: 'SINGLE_TAG', attributes: numbered(name => `+${name}=1,`) }
      return ['broker', RequestCode.UPDATE_AND_CREATE_TOPIC, fields, '', /at most 1024 attributes/]
    },
    'topics in a header': () => {
      const fields = { consumerGroup: 'g', topicList: repeated('a;') }
      return ['broker', RequestCode.GET_CONSUME_STATS, fields, '', /topics of one group/]
    },
    settings: () => ['broker', RequestCode.UPDATE_BROKER_CONFIG, {}, repeated('a\n'), /more than 10,000 settings/],
    'the topics of a registration': () => {
      const body = `{"topicConfigTable":{${numbered(name => `"${name}":{},`)}}}`
      return ['nameServer', REGISTER_BROKER, broker, body, TOO_MANY]
    }
  }
  for (const [name, request] of Object.entries(requests)) {
    it(name, async () => {
      const [target, code, fields, body, cause] = request()
      const response = await withinCap(server, () =>
        rawCommand(portOf(addresses[target]), code, fields, Buffer.from(body))
      )
      assert.match(response.remark ?? '', cause)
    })
  }

  it('the topics of a compressed registration', async () => {
    const [fields, body] = [{ ...broker, compressed: 'true' }, compressedRegistration(1_100_000)]
    const response = await withinCap(server, () =>
      rawCommand(portOf(addresses.nameServer), REGISTER_BROKER, fields, body, undefined, 513)
    )
    assert.match(response.remark ?? '', TOO_MANY)
  })

  it('header fields', async () => {
    const fields = Object.fromEntries(Array.from({ length: 2_000 }, (_, at) => [at, '']))
    for (const address of Object.values(addresses)) {
      await assert.rejects(rawCommand(portOf(address), RequestCode.HEART_BEAT, fields), /closed|ECONNRESET/)
    }
  })

  it('the entries of a gRPC call', async () => {
    using client = new GrpcClient(/^ {2}gRPC +(\S+)/m.exec(server.stdout)![1]!)
    // Empty messages in the repeated fields 1 and 3.
    for (const [method, element] of Object.entries({ SendMessage: '\x0a\x00', AckMessage: '\x1a\x00' })) {
      for (const bytes of [1_000_000, 4_000_000]) {
        const code = await withinCap(server, () => client.code(method, Buffer.from(repeated(element, bytes))))
        assert.notEqual(code, 'OK')
      }
    }
  })
})

it('a controller refuses a request with too many elements, without building them', onLinux, async () => {
  using directory = new TemporaryDirectory()
  const ports = [await freePort(), await freePort(), await freePort()]
  const peers = ports.map(port => `127.0.0.1:${port}`).join()
  const flags = ['--peers', peers, '--name-server-port', `${ports[0]}`, '--port', `${await freePort()}`]
  await using node = spawnCli(['broker', ...flags, '--data', directory.path])
  await until('the controller listens', () => answers(ports[0]!).catch(() => false))
  const membership = `{"configs":[${repeated('[1],')}]}`
  const body = `{"message":{"Append":{"entries":[{"payload":{"Membership":${membership}}}]}}}`
  const response = await withinCap(node, () => rawCommand(ports[0]!, RAFT_REQUEST, {}, Buffer.from(body)))
  assert.match(response.remark ?? '', TOO_MANY)
})
