/** Previews of resets and blocking messages, on Apache's broker and with its consumers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin } from '../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../support/background-errors.js'
import {
  PickyConsumer,
  checkGivesUpOneKey,
  checkGivesUpWhileStopped,
  checkPreviewOfRunningGroup,
  fillQueue
} from '../support/checks/stuck-groups.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'
import { type SharedServer, sharedApache } from './helpers/shared-apache.js'

allowInFile(NOT_FOUND)

describe("a stuck group on Apache's broker", () => {
  let names: SharedServer
  let broker: SharedServer
  let admin: Admin

  before(async () => {
    ;[names, broker] = await sharedApache()
    admin = new Admin({ namesrvAddr: names.address })
    await admin.start()
  })

  after(async () => {
    await admin?.shutdown()
    for (const each of [broker, names]) await each?.[Symbol.asyncDispose]()
  })

  it('gives a message up through its member', () => checkGivesUpOneKey(admin, names.address, 'StuckKeyed'))

  it('gives its next message up without members', () => checkGivesUpWhileStopped(admin, names.address, 'StuckStopped'))

  it('has a preview that allows for its filter and its member', () =>
    checkPreviewOfRunningGroup(admin, names.address, 'StuckRunning'))

  it('is told that a reset keeps its failed jobs', async () => {
    const group = 'StuckJobs'
    await fillQueue(admin, group, ['bad'])
    await using picky = await PickyConsumer.start(names.address, group, { consumeMode: 'POP' })
    await until('the job has failed', () => picky.failed.length > 0)
    const { dropped, caveats } = await admin.offsets.resetEffect(group, group, 'end')
    assert.equal(dropped, 0)
    assert.match(caveats.join(), /keeps all retries and jobs in flight/)
    assert.deepEqual(await admin.groups.delayedRetries(group), { count: 0, isComplete: false })
  })

  it("has to stop Java's members before a message is given up", async () => {
    const group = 'StuckJava'
    const [message] = await fillQueue(admin, group, ['one'])
    await using java = await JavaClient.start()
    await using member = await java.join({ nameServer: names.address, topic: group, group, orderly: true })
    await member.received(1)
    assert.match((await admin.groups.blocking(group)).unknown.join(), /is Apache's client/)
    await assert.rejects(admin.messages.giveUp(message!, group), /cannot give a message up: stop the group's consumers/)
    assert.equal((await member.received(1)).length, 1)
  })
})
