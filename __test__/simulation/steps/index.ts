import * as fc from 'fast-check'
import type { Model } from '../model/model.js'
import { dueMessagesAreStored, expiredMessagesAreGone } from '../oracle/convergence.js'
import { replicasAgree, sendsAreAccepted } from '../oracle/replicas.js'
import type { Mode, World } from '../world.js'
import { ABSENCE_STEPS } from './absences.js'
import type { StepDefinition } from './define.js'
import { DEPLOYMENT_STEPS } from './deployments.js'
import { DISTURBANCES } from './disturbances.js'
import { DUPLICATE_STEPS } from './duplicates.js'
import { FAILOVER_STEPS } from './failovers.js'
import { FILTER_STEPS } from './filters.js'
import { FORWARDING_STEPS } from './forwarding.js'
import { GROUP_STEPS } from './groups.js'
import { GRPC_STEPS } from './grpc.js'
import { LIFE_STEPS } from './life.js'
import { LINK_STEPS } from './links.js'
import { MASTERS_STEPS } from './masters.js'
import { MEMBER_STEPS } from './members.js'
import { OFFSET_STEPS } from './offsets.js'
import { PEER_STEPS } from './peers.js'
import { STOP_OF_MASTERS, STOP_OF_REPLICAS } from './planned-stops.js'
import { POP_STEPS } from './pop.js'
import { RETENTION_STEPS } from './retention.js'
import { SEND_STEPS } from './sends.js'
import { SEVERAL_GROUPS_STEPS } from './several-groups.js'
import { STALL_STEPS } from './stalls.js'
import { TOPIC_STEPS } from './topics.js'
import { WAITING_STEPS } from './waiting.js'

const WORK = {
  ...SEND_STEPS,
  ...WAITING_STEPS,
  ...DUPLICATE_STEPS,
  ...MEMBER_STEPS,
  ...OFFSET_STEPS,
  ...POP_STEPS,
  ...GRPC_STEPS,
  ...GROUP_STEPS,
  ...FILTER_STEPS,
  ...RETENTION_STEPS,
  ...ABSENCE_STEPS,
  ...STALL_STEPS,
  ...LINK_STEPS,
  ...LIFE_STEPS,
  ...TOPIC_STEPS
}
const { passTime, stepClock, retention, hangNameServer, dropConnections } = DISTURBANCES
const { join, leave, settle } = MEMBER_STEPS
const { deleteTopic } = TOPIC_STEPS

export const STEPS = {
  single: { ...WORK, ...DISTURBANCES },
  replicated: {
    ...WORK,
    ...PEER_STEPS,
    passTime,
    stepClock,
    retention,
    hangNameServer,
    dropConnections,
    ...FORWARDING_STEPS,
    ...FAILOVER_STEPS,
    plannedStop: STOP_OF_REPLICAS
  },
  groups: { ...SEND_STEPS, join, leave, settle, deleteTopic, ...SEVERAL_GROUPS_STEPS },
  masters: { ...MASTERS_STEPS, ...DEPLOYMENT_STEPS, plannedStop: STOP_OF_MASTERS }
} satisfies Record<Mode, object>

type StepOf<Table> = {
  [Name in keyof Table]: Table[Name] extends StepDefinition<infer Args> ? readonly [Name, Args] : never
}[keyof Table]

/** Plain data, so that a printed step can be replayed. */
export type Step = { [M in Mode]: StepOf<(typeof STEPS)[M]> }[Mode]

function stepsOf(mode: Mode): Record<string, StepDefinition<unknown>> {
  return STEPS[mode]
}

/** Runs a step, then the oracle. */
export class StepCommand implements fc.AsyncCommand<Model, World> {
  constructor(
    private readonly step: Step,
    private readonly next: Step | undefined
  ) {}

  check(): boolean {
    return true
  }

  async run(_model: Model, world: World): Promise<void> {
    const [name, args] = this.step
    world.trace.count(`step ${name}`, JSON.stringify(args))
    await world.cluster.advance(10)
    await stepsOf(world.mode)[name]!.run(world, args)
    const following = this.next?.[1] ?? {}
    if ('atOnce' in following && following.atOnce) return
    await world.lite?.act(JSON.stringify([this.step, this.next]))
    if (world.cluster.diskFaults.length > 0) return
    await dueMessagesAreStored(world)
    await expiredMessagesAreGone(world)
    // One more step meets a group that has not yet recovered from a fault.
    if (world.mode === 'replicated' && !(name in FAILOVER_STEPS)) await groupHasRecovered(world)
    if (name in FAILOVER_STEPS) return
    await world.schedules?.act(JSON.stringify([this.step, this.next]))
    await world.passing?.act(JSON.stringify([this.step, this.next]))
  }
}

async function groupHasRecovered(world: World): Promise<void> {
  const { replicas } = world
  if (replicas.isWhole) return
  await (replicas.machines.every(each => replicas.isHealthy(each)) ? replicasAgree(world) : sendsAreAccepted(world))
}

/** How many times as often a favored step is chosen. */
const FAVOR = 10

export function anyStep(mode: Mode, favored: readonly string[]): fc.Arbitrary<Step> {
  return fc.oneof(
    ...Object.entries(stepsOf(mode)).map(([name, { weight, args }]) => ({
      weight: favored.includes(name) ? FAVOR * weight : weight,
      arbitrary: args.map(chosen => [name, chosen] as Step)
    }))
  )
}
