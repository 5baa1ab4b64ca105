import { after, before, describe } from 'node:test'
import { consumerGuarantees } from '../support/checks/consumer-guarantees.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

describe("consumers on Apache's broker", () => {
  let names: SharedServer
  let broker: SharedServer
  before(async () => {
    ;[names, broker] = await sharedApache()
  })
  after(async () => {
    for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
  })

  describe('keep their guarantees', { concurrency: true }, () =>
    consumerGuarantees(() => ({ nameServerAddress: names.address }))
  )
})
