import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { SendEvent, SendMessageHook } from '../../../ts/index.js'
import type { World } from '../world.js'
import { Violation } from './violation.js'

const START = 'tracing:rocketmq-native:send:start'
const END = 'tracing:rocketmq-native:send:asyncEnd'

/** Watches sends through a hook and the tracing channel, and checks that each start has one end. */
export class SendObserver {
  /** Those of this run's producers. The channel also publishes the sends of the other runs in the process. */
  readonly instanceNames = new Set<string>()
  /** The contexts and events that have not ended, with their descriptions. */
  readonly #open = new Map<object, string>()

  readonly hook: SendMessageHook = {
    hookName: 'simulation',
    sendMessageBefore: context => {
      const id = context.message.getProperty('id')
      this.#started(context, 'hooked', id)
      // Lists and fillers have none.
      if (id === undefined) return
      this.world.model.messages.get(Number(id))!.isHooked = true
      context.message.putUserProperty('hooked', id)
    },
    sendMessageAfter: context => this.#ended(context, 'hooked')
  }

  constructor(private readonly world: World) {}

  /** Subscribes only during `work`, because a subscriber changes the path of every send in the process. */
  async tracing(work: () => Promise<void>): Promise<void> {
    const onStart = this.#ifOwn(event => this.#started(event, 'traced', event.messages[0]!.getProperty('id')))
    const onEnd = this.#ifOwn(event => this.#ended(event, 'traced'))
    subscribe(START, onStart)
    subscribe(END, onEnd)
    try {
      await work()
      await this.allHaveEnded()
    } finally {
      unsubscribe(START, onStart)
      unsubscribe(END, onEnd)
    }
  }

  /** It waits, because a stream that has failed may still have sends in flight. */
  allHaveEnded(): Promise<void> {
    const { wait, cluster } = this.world
    return wait.until('observed', cluster.idleTickMs, () =>
      [...this.#open.values()].map(send => `${send} has not ended`).join('\n')
    )
  }

  #ifOwn(handle: (event: SendEvent) => void): (published: unknown) => void {
    return published => {
      const event = published as SendEvent
      if (this.instanceNames.has(event.clientId.split('@')[1]!)) handle(event)
    }
  }

  #started(send: object, how: string, id = 'a list or filler'): void {
    const description = `the ${how} send of ${id}`
    if (this.#open.has(send)) this.world.wait.fail(new Violation('observed', `${description} started twice`))
    this.#open.set(send, description)
    this.world.trace.count(how, id)
  }

  #ended(send: object, how: string): void {
    if (this.#open.delete(send)) return
    this.world.wait.fail(new Violation('observed', `a ${how} send ended twice, or without a start`))
  }
}
