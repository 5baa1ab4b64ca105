import * as fc from 'fast-check'
import type { World } from '../world.js'

export interface StepDefinition<Args> {
  /** Its share among the generated steps. */
  readonly weight: number
  readonly args: fc.Arbitrary<Args>
  /** Must be valid in every state, because shrinking removes the steps before it. */
  run(world: World, args: Args): Promise<void> | void
}

export function step<Args>(
  weight: number,
  args: fc.Arbitrary<Args>,
  run: StepDefinition<Args>['run']
): StepDefinition<Args> {
  return { weight, args, run }
}

export const NO_ARGS = fc.constant({})

/** An argument for {@link pick}. */
export const INDEX = fc.nat(11)

export function pick<T>(items: readonly T[], index: number): T | undefined {
  return items[index % items.length]
}
