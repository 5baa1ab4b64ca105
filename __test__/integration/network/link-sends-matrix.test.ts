/** Every way of sending over a link that is long, slows down, or breaks connections. */
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { LINK_FAULTS, type LinkFault } from '../../support/link-faults.js'
import {
  CONCURRENTLY,
  DISTANT,
  SLOWING_DOWN,
  SLOW_HANDSHAKES,
  brokenAtFirst,
  brokenTwice,
  sendOverLink
} from '../helpers/sends-over-link.js'
import { BULK_WAYS, FALLIBLE_WAYS, WAYS, type Way } from '../helpers/ways-to-send.js'

allowInFile(OUTAGE)

describe('messages are stored once and in order', CONCURRENTLY, () => {
  for (const fault of Object.keys(LINK_FAULTS) as LinkFault[]) {
    for (const [name, way] of Object.entries({ ...BULK_WAYS, ...FALLIBLE_WAYS })) {
      it(`by ${name} after a ${fault}`, () => sendOverLink(way, brokenTwice(fault)))
    }
  }

  for (const [name, way] of Object.entries<Way>(BULK_WAYS)) {
    if (way.producer?.tunnel) continue
    it(`by ${name} whose first connection is reset`, () => sendOverLink(way, brokenAtFirst('reset')))
    it(`by ${name} whose first connection is silent`, () => sendOverLink(way, brokenAtFirst('silence')))
    it(`by ${name} with slow handshakes`, () => sendOverLink(way, SLOW_HANDSHAKES))
  }

  for (const [name, way] of Object.entries(WAYS)) {
    it(`by ${name} on a link that slows down`, () => sendOverLink(way, SLOWING_DOWN))
    it(`by ${name} at 200 ms`, () => sendOverLink(way, DISTANT))
  }
})
