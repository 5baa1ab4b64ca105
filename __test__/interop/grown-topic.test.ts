/** Apache's broker compares no queues among the members, but it can be made to notify them. */
import { after, before } from 'node:test'
import { checkGrownTopic } from '../support/checks/grown-topic.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

let names: SharedServer
let broker: SharedServer
before(async () => {
  ;[names, broker] = await sharedApache()
})
after(async () => {
  for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
})

checkGrownTopic(() => names.address)
