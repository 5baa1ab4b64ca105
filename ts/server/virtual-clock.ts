import { InvalidArgumentError, quoted } from '../errors.js'
import { NativeClock } from '../native.js'
import { type TimeLike, epochMs } from '../time.js'

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
const DURATION = /^(?:\d+(?:\.\d+)?(?:ms|[smhd])\s*)+$/

/**
 * A manually advanced clock for servers in tests: `startServer({ clock: 'virtual' })`. It drives delays, retries,
 * expiry and retention. Clients and their connections use real time.
 *
 * ```ts
 * await using server = await startServer({ clock: 'virtual' })
 * await producer.send({ topic: 'Reminders', body: 'water the plants', delayTimeLevel: 18 })
 * server.clock.advance('2h') // delivered
 * ```
 */
export class VirtualClock {
  /** @internal */
  readonly native: NativeClock

  /** @param start the initial time; by default, now */
  constructor(start: TimeLike = Date.now()) {
    this.native = new NativeClock(epochMs('the start of a clock', start))
  }

  /** The current virtual time. */
  get now(): Date {
    return new Date(this.native.nowMs)
  }

  /**
   * Advances the clock. Work that becomes due starts immediately but finishes asynchronously, so wait for its result,
   * such as a message.
   *
   * @param duration `'2h'`, `'1m 30s'`, `'250ms'`, or milliseconds
   * @throws InvalidArgumentError if the duration is invalid
   */
  advance(duration: string | number): void {
    const ms = typeof duration === 'number' ? duration : parse(duration)
    if (!Number.isSafeInteger(ms) || ms < 0) {
      throw new InvalidArgumentError(
        `a duration is '2h', '1m 30s', '250ms' or whole milliseconds, not ${quoted(duration)}`
      )
    }
    this.native.advance(ms)
  }
}

function parse(text: string): number {
  if (typeof text !== 'string' || !DURATION.test(text)) return NaN
  const parts = text.matchAll(/([\d.]+)(ms|[smhd])/g)
  const ms = [...parts].reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0)
  // In floating point, 1.1 h is a little more than 3,960,000 ms.
  return Number(ms.toFixed(3))
}
