import { type TestContext, beforeEach } from 'node:test'
import { timers } from '../../../ts/timers.js'

const real = { ...timers }

/** Puts `Date`, the global timers and the client's own timers under `t.mock.timers` until the test ends. */
export function mockTimers(t: TestContext, now = 1_000_000): void {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'], now })
  Object.assign(timers, {
    setTimeout,
    clearTimeout,
    setInterval,
    clearInterval,
    now: () => Date.now(),
    nowAt: () => Date.now()
  })
  t.after(() => void Object.assign(timers, real))
}

/** For a file whose tests count the turns of the event loop: no slice of time ever ends, however slow the machine is. */
export function withEndlessSlices(): void {
  beforeEach(() => void (timers.elapsed = () => 0))
}
