import { after, before, describe } from 'node:test'
import { liteConsumers } from '../support/checks/lite-consumers.js'
import { sendingAndFollowing } from '../support/checks/lite-topics.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

describe("lite topics on Apache's broker", { concurrency: 3 }, () => {
  let names: ApacheNameServer
  let broker: ApacheBroker
  before(async () => {
    names = await ApacheNameServer.start()
    const properties = { enableLmq: true, enableMultiDispatch: true }
    broker = await ApacheBroker.start({ nameServerPort: names.port, properties })
  })
  after(async () => {
    for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
  })
  const server = () => ({ nameServerAddress: names.address, brokerAddress: broker.address })

  sendingAndFollowing(server, false)
  // An event that arrives between an empty pop and its suspension waits for the next pop (`PopLiteMessageProcessor.java#processRequest`).
  liteConsumers(server, 60_000)
})
