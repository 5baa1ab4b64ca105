import * as fc from 'fast-check'
import type { Model } from '../model/model.js'
import { dueMessagesAreStored } from '../oracle/convergence.js'
import type { World } from '../world.js'
import type { StepDefinition } from './define.js'
import { DISTURBANCES } from './disturbances.js'
import { MEMBER_STEPS } from './members.js'
import { OFFSET_STEPS } from './offsets.js'
import { POP_STEPS } from './pop.js'
import { SEND_STEPS } from './sends.js'
import { TOPIC_STEPS } from './topics.js'
import { WAITING_STEPS } from './waiting.js'

export const STEPS = {
  ...SEND_STEPS,
  ...WAITING_STEPS,
  ...MEMBER_STEPS,
  ...OFFSET_STEPS,
  ...POP_STEPS,
  ...TOPIC_STEPS,
  ...DISTURBANCES
}

type Name = keyof typeof STEPS

/** Plain data, so that a printed step can be replayed. */
export type Step = { [N in Name]: readonly [N, Parameters<(typeof STEPS)[N]['run']>[1]] }[Name]

/** Runs a step, then the oracle. */
export class StepCommand implements fc.AsyncCommand<Model, World> {
  constructor(private readonly step: Step) {}

  check(): boolean {
    return true
  }

  async run(_model: Model, world: World): Promise<void> {
    const [name, args] = this.step
    world.trace.count(`step ${name}`, JSON.stringify(args))
    await world.cluster.advance(10)
    await (STEPS[name] as StepDefinition<unknown>).run(world, args)
    if (world.cluster.diskFaults.length === 0) await dueMessagesAreStored(world)
  }
}

export const STEP = fc.oneof(
  ...Object.entries<StepDefinition<unknown>>(STEPS).map(([name, { weight, args }]) => ({
    weight,
    arbitrary: args.map(chosen => [name, chosen] as Step)
  }))
)
