/** The console and the message commands on Apache's name server and broker. */
import { after, before, describe } from 'node:test'
import { describeConsole } from '../support/checks/console.js'
import { describeMessageCommands } from '../support/checks/message-commands.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

describe('the console', () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker

  before(async () => {
    nameServer = await ApacheNameServer.start()
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port })
  })

  after(async () => {
    for (const each of [broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  describeConsole("on Apache's name server and broker", () => nameServer.address)
  describeMessageCommands("message commands on Apache's broker", () => nameServer.address)
})
