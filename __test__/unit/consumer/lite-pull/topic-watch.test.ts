import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TopicWatch } from '../../../../ts/consumer/lite-pull/topic-watch.js'

/** A watch whose first lookup is in flight. */
async function watching() {
  const reports: string[] = []
  const rejections: ((error: Error) => void)[] = []
  const watch = new TopicWatch(
    () => new Promise((_, reject) => rejections.push(reject)),
    (error, doing) => reports.push(`${doing}: ${error.message}`)
  )
  await watch.register('Orders', () => assert.fail('no queues were found'))
  const begun = watch.begin(60_000)
  const failLookup = async (): Promise<void> => {
    rejections[0]!(new Error('closed'))
    await begun
  }
  return { watch, reports, failLookup }
}

describe("the watch of a topic's queues", () => {
  it('reports a lookup that fails', async () => {
    const { watch, reports, failLookup } = await watching()
    await failLookup()
    watch.end()
    assert.deepEqual(reports, ['looking up the queues of topic Orders: closed'])
  })

  it('does not report a lookup that the shutdown has cut off', async () => {
    const { watch, reports, failLookup } = await watching()
    watch.end()
    await failLookup()
    assert.deepEqual(reports, [])
  })
})
