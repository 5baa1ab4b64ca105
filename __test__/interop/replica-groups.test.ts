/** Apache's Java client and mqadmin, on their default settings, with three nodes of three replica groups. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { brokersWith, onAll } from '../support/servers/replica-groups.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'

allowInFile(OUTAGE)

test("mqadmin changes topics once, and Java's client fails no send when a master is killed and moves back", async t => {
  await using site = (await Site.plan({ groups: 3, baseSettings: {} })).spawn()
  const { admin, nodes, nameServerAddress: nameServer } = site
  await using java = await JavaClient.start()
  const untilSpread = (): Promise<boolean> =>
    until('each node is a master', async () => {
      const groups = await admin.replicas.list()
      const { ready } = await admin.replicas.readiness(nodes[0]!.address)
      return ready && groups.every(({ master }) => master?.preferred)
    })
  await untilSpread()

  const mqadmin = async (...command: string[]): Promise<void> =>
    assert.doesNotMatch(await java.mqadmin(...command, '-n', nameServer, '-c', 'DefaultCluster'), /Exception/)
  for (const attributes of ['+queue.type=SimpleCQ,+message.type=FIFO', '-message.type']) {
    await mqadmin('updateTopic', '-t', 'Changed', `-a=${attributes}`)
  }
  await onAll('one attribute', async broker => {
    return Object.keys((await admin.topics.config('Changed', broker)).attributes).join() === 'queue.type'
  })
  await mqadmin('deleteTopic', '-t', 'Changed')
  assert.deepEqual(await brokersWith(admin, 'Changed'), [])

  // The first send creates the topic.
  const report = await java.sendSteadily({ nameServer, topic: 'Orders', group: 'killed' })
  const sendsWork = async (what: string): Promise<void> => {
    let [acknowledged, longestPauseMs] = [0, 0]
    for (let reports = 0; acknowledged < 100 || reports < 20; reports++) {
      const part = await until('a send has ended', async () => {
        const latest = await report()
        return latest.acknowledged + latest.failures.length > 0 && latest
      })
      assert.deepEqual(part.failures, [], what)
      acknowledged += part.acknowledged
      longestPauseMs = Math.max(longestPauseMs, part.longestPauseMs)
    }
    t.diagnostic(`${what}: the longest pause was ${longestPauseMs} ms`)
  }
  await sendsWork('at first')
  await nodes[1]!.stop('SIGKILL')
  await sendsWork('after the kill')
  nodes[1]!.spawn()
  await untilSpread()
  await sendsWork('after the move back')
})
