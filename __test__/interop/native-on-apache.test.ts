/** Our client on Apache's name server and broker. */
import { after, before, describe } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { NativeClient } from '../support/clients/native-client.js'
import { describeExchange } from './helpers/exchange.js'
import { JavaClient } from './helpers/java-client.js'
import { sharedApache, type SharedServer } from './helpers/shared-apache.js'

// Under load, Apache's broker refuses requests as busy, and registers its topics late.
allowInFile(OUTAGE)

describe("our client on Apache's name server and broker", () => {
  const json = new NativeClient('JSON')
  const binary = new NativeClient('ROCKETMQ')
  let nameServer: SharedServer
  let broker: SharedServer
  let java: JavaClient

  before(async () => {
    ;[nameServer, broker] = await sharedApache()
    java = await JavaClient.start('ROCKETMQ')
  })

  after(async () => {
    for (const each of [java, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  const place = () => ({ nameServer: nameServer.address, brokerPort: broker.port })
  describeExchange('with JSON headers', () => ({ sender: json, receiver: json, ...place() }))
  describeExchange('with ROCKETMQ headers', () => ({ sender: binary, receiver: binary, ...place() }))
  describeExchange("sends what Apache's client receives", () => ({ sender: binary, receiver: java, ...place() }))
  describeExchange("receives what Apache's client sends", () => ({ sender: java, receiver: binary, ...place() }))
})
