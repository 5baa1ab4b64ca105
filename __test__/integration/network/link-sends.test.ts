/** Every way of sending over a slow link, and a sample of link-sends-matrix.test.ts. */
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import {
  BODY_BYTES,
  CONCURRENTLY,
  DISTANT,
  SLOW,
  SLOWING_DOWN,
  brokenAtFirst,
  brokenTwice,
  sendOverLink
} from '../helpers/sends-over-link.js'
import { BULK_WAYS, FALLIBLE_WAYS, WAYS } from '../helpers/ways-to-send.js'

allowInFile(OUTAGE)

describe('messages are stored once and in order', CONCURRENTLY, () => {
  it('by a stream through silent drops', () =>
    sendOverLink(BULK_WAYS['a stream with keys'], brokenTwice('silent drop')))

  it('by 20 streams on a link that slows down', () => sendOverLink(BULK_WAYS['20 streams'], SLOWING_DOWN))

  for (const [name, way] of Object.entries(WAYS)) it(`by ${name} at 2 Mbit/s`, () => sendOverLink(way, SLOW))

  it('by a stream at 200 ms', () => sendOverLink(BULK_WAYS['a stream of compressed bodies'], DISTANT))

  it('by sendBatch() through resets', () => sendOverLink(BULK_WAYS['sendBatch() with keys'], brokenTwice('reset')))

  it('by a stream with keys whose first connection is reset', () =>
    sendOverLink(BULK_WAYS['a stream with keys'], brokenAtFirst('reset')))

  // So small a request gets no transit time, and would time out before a heartbeat finds the connection dead.
  it('by a stream of one message whose first connection is silent', () =>
    sendOverLink(BULK_WAYS['a stream'], brokenAtFirst('silence', BODY_BYTES)))

  it('by single sends whose old connection delivers late', () =>
    sendOverLink(FALLIBLE_WAYS['single sends without retries'], brokenTwice('reset with late delivery')))
})
