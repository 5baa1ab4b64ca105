import * as fc from 'fast-check'
import { LiteUser } from './clients/lite-user.js'
import { PassingUser } from './clients/passing-user.js'
import { FILLER_TOPIC, type ProducerSpec } from './clients/producers.js'
import { ScheduleUser } from './clients/schedule-user.js'
import { TOPICS } from './model/model.js'
import type { GroupSpec } from './model/subscriber.js'
import { SECOND } from './model/time.js'
import {
  dueMessagesAreStored,
  expiryIsReported,
  lagMatches,
  nothingWaits,
  producersAreHealthy,
  retriesAreOver,
  statusesMatch
} from './oracle/convergence.js'
import { replicasAgree } from './oracle/replicas.js'
import { drainReader } from './steps/grpc.js'
import { type Step, StepCommand } from './steps/index.js'
import { bringAllBack, makeWhole } from './steps/outages.js'
import { drainWorker } from './steps/pop.js'
import { drain, passTime, settle } from './steps/recovery.js'
import { send } from './steps/sends.js'
import { startAllNodes } from './steps/several-groups.js'
import { createTopic, ensureTopic } from './steps/topics.js'
import type { ApacheSpec } from './system/plain-masters.js'
import type { Settings } from './system/settings.js'
import type { Trace } from './trace.js'
import { type Mode, World } from './world.js'

export interface Scenario {
  readonly mode: Mode
  readonly settings: Settings
  readonly groups: readonly GroupSpec[]
  readonly producers?: ProducerSpec
  readonly steps: readonly Step[]
  /** How many each node runs in the mode `groups`. */
  readonly replicaGroups?: number
  /** Only in the mode `masters`. */
  readonly apache?: ApacheSpec | undefined
  /** Whether lite topics are used between the steps, and topics and groups come and go. */
  readonly lite?: boolean
  /** Whether schedules fire, and are changed between the steps. */
  readonly schedules?: boolean
}

export interface Outcome {
  readonly scenario: Scenario
  readonly trace: Trace
  readonly error?: Error
}

/** Longer than the slowest real timer of a client, the 30 s of a pull. Only a failing run waits so long. */
export const PATIENCE_MS = Number(process.env['SIM_PATIENCE_MS'] ?? 40_000)

/** Runs the steps on a fresh system, and then demands every outstanding message. */
export async function run(scenario: Scenario, patienceMs = PATIENCE_MS): Promise<Outcome> {
  const world = new World(scenario.mode, scenario.settings, patienceMs, scenario.replicaGroups, scenario.producers)
  const commands = scenario.steps.map((step, at) => new StepCommand(step, scenario.steps[at + 1]))
  const outcome = { scenario, trace: world.trace }
  try {
    if (scenario.apache) world.masters.imitateApache(scenario.apache, world.trace)
    await world.open()
    if (world.mode === 'replicated') await makeWhole(world)
    if (world.mode === 'groups') await startAllNodes(world)
    await createTopic(world, FILLER_TOPIC, 1)
    for (const topic of TOPICS) await ensureTopic(world, topic)
    for (const [at, spec] of scenario.groups.entries()) await world.addGroup(spec.name ?? `${spec.kind}${at}`, spec)
    if (scenario.lite) await (world.lite = new LiteUser(world)).open()
    if (scenario.lite) await (world.passing = new PassingUser(world)).open()
    if (scenario.schedules) await (world.schedules = new ScheduleUser(world)).open()
    await fc.asyncModelRun(() => ({ model: world.model, real: world }), commands)
    await finish(world)
    return outcome
  } catch (error) {
    world.trace.log(String(error))
    return { ...outcome, error: error as Error }
  } finally {
    world.trace.log('end of the run')
    await world.close()
  }
}

/** Stops just before and just after each due time. Cancelled messages get theirs too, to show that they stay away. */
async function passDelays(world: World): Promise<void> {
  for (const message of [...world.model.messages.values()].sort((a, b) => a.overdueIn - b.overdueIn)) {
    for (const remaining of [() => message.earliestIn - 10 * SECOND, () => message.overdueIn]) {
      if (message.delay === undefined || remaining() <= 0) continue
      await passTime(world, remaining(), 1)
      await dueMessagesAreStored(world)
    }
  }
}

async function finish(world: World): Promise<void> {
  const { model, cluster } = world
  world.trace.log('finishing')
  for (const topic of TOPICS) await ensureTopic(world, topic)
  await drain(world)
  await world.passing?.finish()
  await world.producers.transactional()
  await passDelays(world)
  await cluster.advance(model.time.setBack)
  await nothingWaits(world)
  await settle(world)
  await retriesAreOver(world)
  await expiryIsReported(world)
  await producersAreHealthy(world)

  // The broker still takes messages, and they show as lag of groups that have left.
  for (const member of world.members) await member.leave()
  await world.wait.until('available', 1000, async () => {
    const sent = await send(world, 'plain', 3, { topic: TOPICS[0] })
    return sent.every(({ fate }) => fate === 'required') ? '' : 'sends are not acknowledged'
  })
  await world.producers.observer.allHaveEnded()
  await lagMatches(world, model.subscribers)
  await statusesMatch(world)
  if (world.mode === 'masters') return
  if (world.mode === 'groups') return startAllNodes(world)
  await drainWorker(world)
  await drainReader(world)
  await world.lite?.drain()
  await world.schedules?.check()
  if (world.mode === 'single') return
  await bringAllBack(world)
  await replicasAgree(world)
}
