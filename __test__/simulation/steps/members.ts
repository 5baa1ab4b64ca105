import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import type { Member } from '../clients/member.js'
import { audit } from '../oracle/audit.js'
import { Violation } from '../oracle/violation.js'
import { INDEX, NO_ARGS, pick, step } from './define.js'
import { repairDisk, settle } from './recovery.js'

/** A step for one of the members that it applies to. */
function memberStep(
  weight: number,
  action: 'join' | 'leave' | 'pause' | 'resume',
  applies: (member: Member) => boolean
) {
  return step(weight, fc.record({ member: INDEX }), async (world, args) => {
    const member = pick(world.members.filter(applies), args.member)
    if (member === undefined) return
    world.trace.log(`${action} ${member.name}`)
    await member[action]()
  })
}

export const MEMBER_STEPS = {
  join: memberStep(6, 'join', member => !member.isRunning),
  leave: memberStep(4, 'leave', member => member.isRunning),
  pause: memberStep(3, 'pause', member => member.isRunning),
  resume: memberStep(2, 'resume', member => member.paused !== undefined),
  settle: step(4, NO_ARGS, settle),
  /** Real time, in which clients reconnect, rebalance and store offsets. */
  idle: step(5, NO_ARGS, () => sleep(300)),

  replayDeadLetters: step(2, fc.record({ group: INDEX }), async (world, { group }) => {
    await repairDisk(world)
    await audit(world)
    const { model, admin, trace } = world
    const subscriber = pick(
      model.subscribers.filter(each => each.deadLetters.messages.length > 0),
      group
    )
    if (subscriber === undefined) return
    const at = model.next()
    const onSent = ({ body }: { body: Buffer }): void => {
      const message = model.messages.get(Number.parseInt(body.toString()))!
      if (!model.topics.has(message.spec.topic)) {
        world.wait.fail(new Violation('cancelled', `${message} was replayed although its topic was deleted`))
      }
      subscriber.of(message).replayedAt = at
      trace.count('replayed', `${message.id} to ${subscriber}`)
    }
    // The dead letters of a topic that does not exist stay, and the replay says so when it has sent the others.
    const lacksTopic = subscriber.deadLetters.messages.some(({ spec }) => !model.topics.has(spec.topic))
    // For an absent group on a master like Apache's, the default may be to refuse.
    const onlyGroup = world.mode === 'masters' ? true : undefined
    await world.wait.retry('a replay', () =>
      admin.messages.replay(subscriber.group, { onlyGroup, onSent }).catch((error: Error) => {
        if (!lacksTopic || !error.message.includes('which was deleted')) throw error
      })
    )
  })
}
