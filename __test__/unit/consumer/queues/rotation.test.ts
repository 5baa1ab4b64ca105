import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Lane } from '../../../../ts/consumer/queues/rotation.js'
import { Rotation } from '../../../../ts/consumer/queues/rotation.js'

interface Item {
  readonly name: string
  readonly lane: Lane
}

/** A name has the item's topic, queue and number. */
function rotationOf(names: string) {
  const rotation = new Rotation<Item>()
  const push = (name: string): void =>
    rotation.push({ name, lane: rotation.laneOf({ topic: name[0]!, key: name.slice(0, 2) }) })
  names.split(' ').forEach(push)
  return { rotation, push }
}

const namesOf = (items: readonly Item[]): string => items.map(({ name }) => name).join(' ')

describe('a rotation', () => {
  it('gives a topic with many queues no more turns than a topic with one', () => {
    const { rotation } = rotationOf('Aa1 Aa2 Ab1 Ac1 Ba1 Ba2 Ba3')
    assert.equal(namesOf(rotation.toArray()), 'Aa1 Aa2 Ab1 Ac1 Ba1 Ba2 Ba3')
    assert.equal(namesOf(rotation.clear()), 'Aa1 Ba1 Ab1 Ba2 Ac1 Ba3 Aa2')
    assert.deepEqual([rotation.length, rotation.first, rotation.toArray()], [0, undefined, []])
  })

  it('keeps an item that is not done at the front of its queue', () => {
    const { rotation } = rotationOf('Aa1 Aa2 Ab1 Ba1')
    rotation.serve(false)
    rotation.endTurn()
    rotation.endTurn()
    assert.equal(namesOf(rotation.clear()), 'Ba1 Ab1 Aa1 Aa2')
  })

  it('lets a queue that was empty wait for the others', () => {
    const { rotation, push } = rotationOf('Aa1 Ba1 Ba2')
    rotation.shift()
    push('Aa2')
    assert.equal(namesOf(rotation.clear()), 'Ba1 Aa2 Ba2')
  })

  it('puts items back in front of their queue', () => {
    const { rotation } = rotationOf('Aa1 Aa2 Aa3')
    rotation.putBack([rotation.shift(), rotation.shift()])
    assert.equal(namesOf(rotation.clear()), 'Aa1 Aa2 Aa3')
  })
})

/** Topics with endless backlogs, named by a letter, on workers whose time is simulated. */
class Workers {
  readonly #rotation: Rotation<Item>
  readonly #count: number
  readonly #callMs = new Map<string, number>()
  #calls: { item: Item; startedMs: number; endsMs: number }[] = []
  #nowMs = 1_000_000

  constructor(count: number) {
    this.#count = count
    this.#rotation = new Rotation(count)
  }

  /** Gives each topic a backlog, or with 0 ends that. Returns each one's percentage of the workers' time. */
  run(callMs: Record<string, number>, forMs: number): Record<string, number> {
    for (const [name, ms] of Object.entries(callMs)) {
      if (!this.#callMs.get(name))
        this.#rotation.push({ name, lane: this.#rotation.laneOf({ topic: name, key: name }) })
      this.#callMs.set(name, ms)
    }
    const usedMs = new Map<string, number>()
    for (const endMs = this.#nowMs + forMs; this.#nowMs < endMs; this.#nowMs++) {
      for (const call of this.#calls.filter(({ endsMs }) => endsMs === this.#nowMs)) {
        this.#calls = this.#calls.filter(other => other !== call)
        this.#rotation.callEnded(call.item.lane, call.startedMs, this.#nowMs)
        this.#start()
      }
      this.#start()
      for (const { item } of this.#calls) usedMs.set(item.name, (usedMs.get(item.name) ?? 0) + 1)
    }
    return Object.fromEntries([...usedMs].map(([name, ms]) => [name, (100 * ms) / forMs / this.#count]))
  }

  #start(): void {
    while (this.#calls.length < this.#count && this.#rotation.length > 0) {
      const item = this.#rotation.shift()
      const ms = this.#callMs.get(item.name)!
      if (ms === 0) continue
      this.#rotation.push(item)
      this.#rotation.callBegan(item.lane)
      this.#calls.push({ item, startedMs: this.#nowMs, endsMs: this.#nowMs + ms })
    }
  }
}

/** With one worker, the quickest topic gains a little while the others wait for a long call. */
function assertNear(actual: Record<string, number>, expected: Record<string, number>): void {
  const isNear = Object.entries(expected).every(([name, percent]) => Math.abs((actual[name] ?? 0) - percent) <= 11)
  assert.ok(isNear, JSON.stringify(actual))
}

for (const count of [1, 2, 20]) {
  describe(`topics that share ${count} workers`, () => {
    it('get equal time, however long their calls take', () => {
      assertNear(new Workers(count).run({ S: 1_000, Q: 2 }, 30_000), { S: 50, Q: 50 })
      assertNear(new Workers(count).run({ S: 1_000, M: 70, Q: 2 }, 30_000), { S: 33, M: 33, Q: 33 })
    })

    it('get all workers when they are alone, and neither gain nor lose by that later', () => {
      const workers = new Workers(count)
      workers.run({ S: 1_000, M: 70, Q: 2 }, 3_000)
      workers.run({ M: 0, Q: 0 }, 1_000)
      assertNear(workers.run({}, 60_000), { S: 100 })
      workers.run({ M: 70, Q: 2 }, 1_000)
      assertNear(workers.run({}, 12_000), { S: 33, M: 33, Q: 33 })
    })
  })
}

describe('the time of the workers', () => {
  it('is shared without those that are stuck in another topic', () => {
    const workers = new Workers(20)
    workers.run({ H: 900_000 }, 0)
    workers.run({ S: 1_000, Q: 2 }, 0)
    workers.run({}, 1)
    assertNear(workers.run({ H: 0 }, 30_000), { H: 35, S: 32, Q: 32 })
  })

  it('returns to a topic within seconds after a very long call', () => {
    const workers = new Workers(1)
    workers.run({ S: 60_000, Q: 2 }, 60_000)
    assert.ok(workers.run({}, 6_000)['S']! > 0)
  })
})
