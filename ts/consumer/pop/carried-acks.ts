/** Lets a pop carry the acknowledgements of its tick, so that a round is one request (`internals/pop.md`). */
import type { RemotingCommand } from '../../remoting/types.js'
import { SOON, timers } from '../../timers.js'
import type { PopCheckpoint, PopRequest } from './requests.js'

/** A checkpoint has up to 32 messages, and a broker takes 1,024 with a pop. */
const MAX_CHECKPOINTS = 32
/** After a broker has put off a pop, the next ones are likely to wait for its disk or for a quota too. */
const PUT_OFF_MS = 1_000

/** The offsets to acknowledge. */
export type Offsets = ReadonlyMap<PopCheckpoint, readonly number[]>
/** Sends them in a request of their own, and returns the checkpoints that had expired. */
type SendAlone = (brokerName: string, offsets: Offsets) => Promise<PopCheckpoint[]>

/** The checkpoints that a response lists as expired. */
export function expiredIn({ extFields: { expired } }: RemotingCommand, offsets: Offsets): PopCheckpoint[] {
  return expired === undefined ? [] : [...offsets.keys()].filter((_, at) => `,${expired},`.includes(`,${at},`))
}

/** Acknowledgements for one broker. */
export class Acks {
  readonly brokerName: string
  readonly #offsets: Offsets
  readonly #sendAlone: SendAlone
  #resolve!: (expired: PopCheckpoint[] | Promise<PopCheckpoint[]>) => void
  /** The pop that carries them has got no response. */
  fail!: (error: unknown) => void
  readonly outcome = new Promise<PopCheckpoint[]>((resolve, reject) => {
    this.#resolve = resolve
    this.fail = reject
  })

  constructor(brokerName: string, offsets: Offsets, sendAlone: SendAlone) {
    this.brokerName = brokerName
    this.#offsets = offsets
    this.#sendAlone = sendAlone
  }

  /** The field `acks` of a pop. */
  get field(): string {
    let text = ''
    for (const [checkpoint, offsets] of this.#offsets) {
      const { retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId } = checkpoint
      const entry = `${retryFlag} ${queueId} ${startOffset} ${popTime} ${invisibleTime} ${reviveQueueId} ${offsets.join()}`
      text = text === '' ? entry : `${text};${entry}`
    }
    return text
  }

  /** A long poll would delay their outcome, and a pop has the permissions of only its own topic. */
  suit({ pollMs, subscription }: PopRequest): boolean {
    if (pollMs > 0 || this.#offsets.size > MAX_CHECKPOINTS) return false
    for (const { topic } of this.#offsets.keys()) if (topic !== subscription.topic) return false
    return true
  }

  /**
   * Takes the response to their pop. One that does not confirm them says nothing about them: it may refuse only the
   * pop, or come from a broker of 0.9.0 during a rolling upgrade.
   */
  responded(response: RemotingCommand): void {
    if (response.extFields['acked'] === 'true') this.#resolve(expiredIn(response, this.#offsets))
    else this.sendAlone()
  }

  sendAlone(): void {
    this.#resolve(this.#sendAlone(this.brokerName, this.#offsets))
  }
}

/** The acknowledgements that wait for a pop, until the code that has added them yields. */
export class CarriedAcks {
  readonly #sendAlone: SendAlone
  #waiting: Acks[] = []
  /** By broker, until when its pops carry none. */
  readonly #putOffUntilMs = new Map<string, number>()

  constructor(sendAlone: SendAlone) {
    this.#sendAlone = sendAlone
  }

  /** Returns the checkpoints that had expired. */
  add(brokerName: string, offsets: Offsets): Promise<PopCheckpoint[]> {
    const untilMs = this.#putOffUntilMs.get(brokerName)
    if (untilMs !== undefined && timers.now() < untilMs) return this.#sendAlone(brokerName, offsets)
    const acks = new Acks(brokerName, offsets, this.#sendAlone)
    if (this.#waiting.push(acks) === 1) void SOON.then(this.#sendRest)
    return acks.outcome
  }

  /**
   * Returns those that a pop is to carry. The others for its broker leave before it, because they may make room for it
   * under the group's `maxInFlight`.
   */
  takeFor(pop: PopRequest): Acks | undefined {
    if (this.#waiting.length === 0) return undefined
    const others: Acks[] = []
    let carried: Acks | undefined
    for (const acks of this.#waiting) {
      if (acks.brokerName !== pop.brokerName) others.push(acks)
      else if (carried === undefined && acks.suit(pop)) carried = acks
      else acks.sendAlone()
    }
    this.#waiting = others
    return carried
  }

  /** A broker has confirmed the acknowledgements of a pop, and asks for that pop again. */
  notePutOff(brokerName: string): void {
    this.#putOffUntilMs.set(brokerName, timers.now() + PUT_OFF_MS)
  }

  readonly #sendRest = (): void => {
    for (const acks of this.#waiting.splice(0)) acks.sendAlone()
  }
}
