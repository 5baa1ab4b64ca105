/** Every way of receiving, on links that are slow, change or break. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Backlog } from '../../support/checks/backlog.js'
import { MEMBERS, RECEIVER_KINDS } from '../../support/clients/receivers.js'

const SIZE = { count: 400, bodyBytes: 10_000 }
/** Each test has a server and a link in this process. More of them would wait for the CPU instead of the link. */
const CONCURRENCY = 12

describe('over a link', { concurrency: CONCURRENCY }, () => {
  it('at 1 Mbit/s, an orderly member keeps its locks, and so fetches nothing twice', async () => {
    const size = { count: 640, bodyBytes: 10_000 }
    await using backlog = await Backlog.behind({ mbits: 1 }, 'orderly', size)
    await backlog.receive()
    backlog.assertNoFault()
    assert.ok(backlog.carriedPart < 1.1, `the link has carried the backlog ${backlog.carriedPart} times`)
  })

  for (const kind of RECEIVER_KINDS) {
    for (const [link, first, second] of [
      ['at 200 ms', { roundTripMs: 200 }, { roundTripMs: 200 }],
      ['that slows down halfway', { mbits: 20 }, { mbits: 1 }]
    ] as const) {
      it(`${link}, ${kind} gets a backlog once, without an error`, async () => {
        await using backlog = await Backlog.behind(first, kind, SIZE)
        const changes = backlog.untilCarried(0.5).then(() => backlog.server.link.shape(second))
        await Promise.all([changes, backlog.receive()])
        backlog.assertNoFault()
        await backlog.assertCommitted()
      })
    }

    // What was lost with the connection may be reported and redelivered.
    for (const fault of ['reset', 'silence'] as const) {
      it(`${kind} gets the rest after a ${fault} of its connections`, async () => {
        await using backlog = await Backlog.behind({ mbits: 8, roundTripMs: 20 }, kind, SIZE)
        const { server } = backlog
        const breaks = backlog.untilCarried(0.3).then(() => server.connections().forEach(each => each[fault]()))
        await Promise.all([breaks, backlog.receive()])
        await backlog.assertCommitted()
      })
    }

    if (!(kind in MEMBERS)) continue
    it(`at 2 Mbit/s, ${kind} continues where its predecessor has shut down`, async () => {
      await using backlog = await Backlog.behind({ mbits: 2 }, kind, SIZE)
      await backlog.receive(0.25)
      await backlog.receive()
      backlog.assertNoFault()
      await backlog.assertCommitted()
    })
  }
})
