import * as fc from 'fast-check'
import type { ProducerSpec } from './clients/producers.js'
import { TOPICS } from './model/model.js'
import { type GroupSpec, PULL_KINDS, PUSH_KINDS } from './model/subscriber.js'
import type { Scenario } from './scenario.js'
import { FAILOVER_STEPS } from './steps/failovers.js'
import { STEPS, anyStep } from './steps/index.js'
import { type ApacheSpec, MASTER_NAMES } from './system/plain-masters.js'
import { SETTINGS } from './system/settings.js'
import type { Mode } from './world.js'

const GROUP: fc.Arbitrary<GroupSpec> = fc.record({
  kind: fc.constantFrom(...PUSH_KINDS, ...PULL_KINDS, 'pop'),
  attempts: fc.constantFrom(3, 1),
  filter: fc.constantFrom('none', 'none', 'tag', 'sql')
})

/** The POP retries of the first group and all retries of the second share the topic `%RETRY%x_A`. */
const COLLIDING_GROUPS = fc
  .tuple(GROUP, GROUP, fc.constantFrom('pop', 'concurrent', 'poll'))
  .map(([first, second, kind]): GroupSpec[] => [
    { ...first, name: 'x', kind: 'pop' },
    { ...second, name: `x_${TOPICS[0]}`, kind }
  ])

const PRODUCERS: fc.Arbitrary<ProducerSpec> = fc.record({
  hook: fc.constantFrom('rpc', 'send', 'none'),
  compressType: fc.constantFrom('ZLIB', 'LZ4', 'ZSTD'),
  serializer: fc.constantFrom(false, false, true),
  signals: fc.boolean(),
  tracing: fc.constantFrom(false, false, true)
})

const APACHE: fc.Arbitrary<ApacheSpec | undefined> = fc.oneof(
  fc.constant(undefined),
  fc.record({ masters: fc.subarray(MASTER_NAMES, { minLength: 1 }), seed: fc.nat() })
)

/** A step takes longer with replicas, and several seconds with plain masters. */
const LENGTHS = {
  single: { min: 20, max: 60 },
  replicated: { min: 15, max: 40 },
  groups: { min: 10, max: 20 },
  masters: { min: 2, max: 8 }
}

const MOSTLY = fc.constantFrom(true, true, false)

/** Names of steps. */
export interface StepMix {
  /** These are left out. */
  readonly without?: readonly string[]
  /** These are frequent in every scenario. */
  readonly favor?: readonly string[]
}

const ingredients = (mode: Mode, favored: readonly string[]) =>
  fc.record({
    settings: fc.record(SETTINGS),
    groups: fc.oneof({ weight: 4, arbitrary: fc.array(GROUP, { minLength: 1, maxLength: 3 }) }, COLLIDING_GROUPS),
    steps: fc.array(anyStep(mode, favored), { minLength: 400, maxLength: 400 }),
    length: fc.integer(LENGTHS[mode]),
    // Swarm testing: the fewer kinds of steps a scenario has, the more often they meet.
    kinds: fc.subarray(Object.keys(STEPS[mode]), { minLength: 6 }),
    lite: mode === 'groups' ? fc.constant(false) : MOSTLY,
    schedules: mode === 'groups' ? fc.constant(false) : MOSTLY,
    replicaGroups: mode === 'groups' ? fc.constantFrom(2, 3) : fc.constant(1),
    producers: PRODUCERS
  })

/** Where shrinking continues: it removes `size` steps that end before `end`. */
interface Cursor {
  readonly size: number
  readonly end: number
}

/**
 * Shrinks by removing ever smaller runs of steps, and then groups. That takes dozens of attempts. The shrinker of
 * `fc.commands` needs hundreds, which is too many at several seconds each.
 */
export class Scenarios extends fc.Arbitrary<Scenario> {
  constructor(
    private readonly mode: Mode,
    private readonly mix: StepMix = {}
  ) {
    super()
  }

  generate(random: fc.Random): fc.Value<Scenario> {
    const { without = [], favor = [] } = this.mix
    const { steps, length, kinds, ...setup } = ingredients(this.mode, favor).generate(random, undefined).value
    // Without a fault, three replicas show little that one broker does not.
    if (!kinds.some(name => name in FAILOVER_STEPS && name !== 'bringBack')) kinds.push('outage')
    kinds.push('send', ...favor)
    const apache = this.mode === 'masters' ? APACHE.generate(random, undefined).value : undefined
    const excluded = apache === undefined ? [...without, 'busyMaster', 'swallowSends'] : without
    const chosen = steps.filter(([name]) => kinds.includes(name) && !excluded.includes(name))
    const taken = chosen.slice(0, length)
    if (taken.some(([name]) => name === 'joinAfterFailover')) setup.groups[0] = { ...setup.groups[0]!, kind: 'orderly' }
    // Its steps bring their own clients.
    if (this.mode === 'masters') {
      return new fc.Value({ mode: this.mode, settings: setup.settings, groups: [], apache, steps: taken }, undefined)
    }
    return new fc.Value({ mode: this.mode, ...setup, steps: taken }, undefined)
  }

  canShrinkWithoutContext(_value: unknown): _value is Scenario {
    return true
  }

  shrink(scenario: Scenario, cursor: Cursor | undefined): IteratorObject<fc.Value<Scenario>> {
    const { length } = scenario.steps
    return smaller(scenario, cursor ?? { size: length >> 1, end: length })
  }
}

function* smaller(scenario: Scenario, { size, end }: Cursor): Generator<fc.Value<Scenario>> {
  const { steps, groups } = scenario
  for (; size > 0; size >>= 1, end = steps.length) {
    for (; end > 0; end -= size) {
      const start = Math.max(0, end - size)
      yield new fc.Value({ ...scenario, steps: steps.toSpliced(start, end - start) }, { size, end: start })
    }
  }
  for (const group of groups.length > 1 ? groups : []) {
    yield new fc.Value({ ...scenario, groups: [group] }, { size: 1, end: steps.length })
  }
}
