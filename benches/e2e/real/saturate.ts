import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import type { Run } from '../../runner/run.js'
import { mainThreadSeconds } from '../process-usage.js'

/** The outcome of sending as fast as acknowledgements come. */
export interface Saturation {
  readonly acked: number
  readonly failed: number
  readonly seconds: number
  /** Of clients in Node.js only. It includes the 1 ms between two samples. */
  readonly loopDelayP99Ms?: number
  /** CPU time, of clients in Node.js only. */
  readonly mainThreadSeconds?: number
  readonly firstError?: string | undefined
}

export const rateOf = ({ acked, seconds }: Pick<Saturation, 'acked' | 'seconds'>): number => acked / seconds

/** A rate without its failures would be half the truth. */
export function noteFailures(run: Run, what: string, { failed, firstError = '' }: Saturation): void {
  if (failed > 0) run.note(`FAILED: ${failed} sends, ${what}. ${firstError.split('\n')[0]}`)
}

/** A client that is ready to send a row. */
export interface Sender {
  readonly callsInFlight: number
  readonly messagesPerCall: number
  /** Resolves once the messages are acknowledged. Only RocketMQ's result has a status. */
  send(): Promise<{ readonly sendStatus?: string }>
}

/** Keeps the sender's calls in flight for so many seconds. */
export async function saturate(sender: Sender, seconds: number): Promise<Saturation> {
  let [acked, failed] = [0, 0]
  let firstError: string | undefined
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  // A delay is recorded only between two samples, so there must be one before the first send and one after the last.
  await pause(2)
  const cpuBefore = mainThreadSeconds()
  const start = performance.now()
  const end = start + seconds * 1_000
  const sendOn = async (): Promise<void> => {
    while (performance.now() < end) {
      try {
        const { sendStatus = 'SEND_OK' } = await sender.send()
        if (sendStatus !== 'SEND_OK') throw new Error(sendStatus)
        acked += sender.messagesPerCall
      } catch (error) {
        failed += sender.messagesPerCall
        firstError ??= String(error)
      }
    }
  }
  await Promise.all(Array.from({ length: sender.callsInFlight }, sendOn))
  const took = (performance.now() - start) / 1_000
  const cpu = mainThreadSeconds() - cpuBefore
  await pause(2)
  delay.disable()
  return {
    acked,
    failed,
    seconds: took,
    mainThreadSeconds: cpu,
    loopDelayP99Ms: delay.percentile(99) / 1e6,
    firstError
  }
}
