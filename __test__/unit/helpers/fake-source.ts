import type { Admitted, Part, Pop } from '../../../ts/consumer/pop/source.js'
import { LONG_POLL_MS, Source } from '../../../ts/consumer/pop/source.js'
import { buildSubscriptionData } from '../../../ts/consumer/subscription/subscription.js'

/** A source whose pops end when the test says so. Its sink gets nothing. */
export class FakeSource extends Source {
  readonly isReady = true
  readonly maxCount = 32
  readonly maxPops = 1
  readonly maxPollMs = LONG_POLL_MS
  readonly canEndPoll = false
  freshUntilMs = 0
  /** For how long a pop that is no long poll is expected. */
  shortPollMs = Infinity
  /** Ends its latest pop. */
  end: (outcome: Promise<void> | void) => void = () => undefined

  constructor(topic: string, brokerName = 'broker') {
    super(buildSubscriptionData(topic, '*', 0), brokerName, () => undefined)
  }

  pop(): Promise<void> {
    return new Promise(end => (this.end = end))
  }

  expectedMs({ pollMs }: Pop): number {
    return pollMs > 0 ? 0 : this.shortPollMs
  }

  keeps(): boolean {
    return false
  }

  wants(): boolean {
    return true
  }

  async admit({ messages }: Part): Promise<Admitted> {
    return { messages, passOn: () => undefined }
  }

  protected failed(): number {
    return 1_000
  }
}

export function popAt(source: Source, fields: Partial<Pop>): Pop {
  return { source, count: 1, minPriority: 0, invisibleTimeMs: 30_000, pollMs: 0, endsHeld: false, sentMs: 0, ...fields }
}
