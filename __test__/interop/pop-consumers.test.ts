import { after, before, describe } from 'node:test'
import { failureReasons } from '../support/checks/failure-reasons.js'
import { popConsumers } from '../support/checks/pop-consumers.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

describe("on Apache's broker", { concurrency: true }, () => {
  let names: SharedServer
  let broker: SharedServer
  before(async () => {
    ;[names, broker] = await sharedApache()
  })
  after(async () => {
    for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
  })
  const server = () => ({ nameServerAddress: names.address })

  describe('POP consumers', { concurrency: true }, () => popConsumers(server, 'apache'))
  describe('the reasons for failures', { concurrency: true }, () => failureReasons(server, false))
})
