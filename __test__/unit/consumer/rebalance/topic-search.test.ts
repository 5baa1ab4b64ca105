import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { TopicSearch } from '../../../../ts/consumer/rebalance/topic-search.js'
import { until } from '../../../support/until.js'

/** A search whose first lookup is in flight. */
async function searching() {
  const reports: string[] = []
  const rejections: ((error: Error) => void)[] = []
  const search = new TopicSearch(
    () => ['Orders'],
    () => new Promise((_, reject) => rejections.push(reject)),
    (error, doing) => reports.push(`${doing}: ${error.message}`)
  )
  search.begin()
  const reject = await until('it looks the topic up', () => rejections[0])
  const failLookup = async (): Promise<void> => {
    reject(new Error('closed'))
    await nextTurn()
  }
  return { search, reports, failLookup }
}

describe('the search for a missing topic', () => {
  it('reports a lookup that fails', async () => {
    const { search, reports, failLookup } = await searching()
    await failLookup()
    search.stop()
    assert.deepEqual(reports, ['looking up topic Orders: closed'])
  })

  it('does not report a lookup that the shutdown has cut off', async () => {
    const { search, reports, failLookup } = await searching()
    search.stop()
    await failLookup()
    assert.deepEqual(reports, [])
  })
})
