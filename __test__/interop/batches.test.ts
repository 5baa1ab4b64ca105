import { after, before, describe } from 'node:test'
import { batchHandlers } from '../support/checks/batches.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

describe("on Apache's broker", () => {
  let names: SharedServer
  let broker: SharedServer
  before(async () => {
    ;[names, broker] = await sharedApache()
  })
  after(async () => {
    for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
  })

  describe('with a batch handler', { concurrency: true }, () =>
    batchHandlers(() => ({ nameServerAddress: names.address }))
  )
})
