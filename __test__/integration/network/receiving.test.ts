/** A link that carries bytes fails no consumer. `receiving-long` has the links that take longer. */
import { describe, it } from 'node:test'
import { Backlog } from '../../support/checks/backlog.js'
import { RECEIVER_KINDS } from '../../support/clients/receivers.js'

/** The first pulls or the first pop request all or most of it, which takes longer than any request's timeout. */
const SIZE = { count: 24, bodyBytes: 80_000 }

describe('at 2 Mbit/s and 200 ms', { concurrency: true }, () => {
  for (const kind of RECEIVER_KINDS) {
    it(`${kind} gets a backlog once, without an error`, async () => {
      await using backlog = await Backlog.behind({ mbits: 2, roundTripMs: 200 }, kind, SIZE)
      await backlog.receive()
      backlog.assertNoFault()
      await backlog.assertCommitted()
    })
  }

  for (const kind of ['concurrent', 'orderly'] as const) {
    it(`${kind} commits at a shutdown while responses are in flight`, async () => {
      await using backlog = await Backlog.behind({ mbits: 2, roundTripMs: 200 }, kind, SIZE)
      await backlog.receive(0.1)
      backlog.server.link.shape({})
      await backlog.receive()
      backlog.assertNoFault()
    })
  }
})
