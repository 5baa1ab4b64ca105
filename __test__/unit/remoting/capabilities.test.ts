import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { capabilitiesOf } from '../../../ts/remoting/capabilities.js'

/** `common/MQVersion.java`. */
const VERSIONS = { '5.0.0': 413, '5.1.0': 433, '5.1.1': 435 }

const firstWith = (capability: 'searchesExactly' | 'signsQueryFlag'): string | undefined =>
  Object.entries(VERSIONS).find(([, version]) => capabilitiesOf(version)[capability])?.[0]

describe("the capabilities of Apache's releases", () => {
  it('a search by time is exact from 5.1.1 on', () => assert.equal(firstWith('searchesExactly'), '5.1.1'))
  it('the flag of a query is signed from 5.1.0 on', () => assert.equal(firstWith('signsQueryFlag'), '5.1.0'))
})
