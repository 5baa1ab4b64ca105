/** Judges a run by the commit logs that the stopped nodes leave, read without the product's code. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Load, type Sighting, TOPIC, nameOf } from './load.js'

const MESSAGE_MAGIC = 0xdaa320a7
/** Offsets in a record with IPv4 hosts. */
const AT = { magic: 4, queueId: 12, queueOffset: 20, bodyLength: 84, body: 88 }

function* recordsOf(dataDir: string): Generator<Buffer> {
  for (const name of readdirSync(join(dataDir, 'commitlog')).toSorted()) {
    let rest = readFileSync(join(dataDir, 'commitlog', name))
    while (rest.length > AT.body && rest.readUInt32BE(AT.magic) === MESSAGE_MAGIC) {
      yield rest.subarray(0, rest.readUInt32BE())
      rest = rest.subarray(rest.readUInt32BE())
    }
  }
}

function assertNone(found: readonly unknown[], what: string): void {
  assert.ok(found.length === 0, `${found.length} ${what}: ${found.slice(0, 10).join(' ')}`)
}

export function judge(load: Load, dataDirs: readonly string[]): void {
  const logs = dataDirs.map(directory => [...recordsOf(directory)])
  // The nodes do not stop at the same instant, so everything has to be in the shortest log.
  const shortest = logs.reduce((a, b) => (a.length <= b.length ? a : b))
  for (const [node, log] of logs.entries()) {
    assert.equal(
      shortest.findIndex((record, at) => !record.equals(log[at]!)),
      -1,
      `the log of node ${node} differs`
    )
  }
  const stored = new Map<string, string>()
  for (const record of shortest) {
    const topicAt = AT.body + record.readUInt32BE(AT.bodyLength)
    if (record.toString('latin1', topicAt + 1, topicAt + 1 + record[topicAt]!) !== TOPIC) continue
    const place = `${record.readUInt32BE(AT.queueId)}@${record.readBigInt64BE(AT.queueOffset)}`
    assert.ok(!stored.has(place), `two records are at ${place}`)
    stored.set(place, nameOf(record.subarray(AT.body)))
  }
  const isGone = ([name, place]: Sighting): boolean => stored.get(place) !== name
  const names = new Set(stored.values())
  const copies = new Map<string, number>()
  for (const name of stored.values()) copies.set(name, (copies.get(name) ?? 0) + 1)
  // A new master may deliver a waiting message again, so only the others count.
  const twice = [...copies].filter(([name, count]) => count > 1 && /^(plain|keyed)/.test(name))
  assertNone(twice, 'sends were stored twice')
  // An acknowledgement by a deposed master names a place that the final log has given to another message.
  assertNone(load.placed.filter(isGone), 'acknowledged sends are not where they were stored')
  assertNone(load.consumed.filter(isGone), 'consumed messages were truncated')
  assertNone(
    [...load.promised].filter(name => !names.has(name)),
    'timers or transactions were lost'
  )
  assertNone(
    [...names].filter(name => name.startsWith('rollback')),
    'rolled back messages were delivered'
  )
  assertNone(load.undelivered(), 'stored messages were skipped by the consumer')
}
