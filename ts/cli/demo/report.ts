import { resourceUsage } from 'node:process'
import { counted, grouped } from '../../format.js'
import type { Terminal } from '../terminal.js'
import type { Arrivals } from './arrivals.js'
import type { SendLoad } from './send-load.js'

const SHOWN_RANGES = 5

/** Prints rates, latencies, memory and the verdict; returns whether every message arrived intact. */
export function report(terminal: Terminal, load: SendLoad, arrivals: Arrivals): boolean {
  const { latencies } = load
  const receiveMs = arrivals.lastAt - arrivals.firstAt
  terminal.print()
  terminal.print(`sent       ${rate(load.acknowledged, load.elapsedMs)}`)
  terminal.print(`received   ${rate(arrivals.distinct, receiveMs)}`)
  const percentiles = [0.5, 0.99, 0.999].map(p => `p${p * 100} ${millis(latencies.percentileMs(p))}`).join('   ')
  terminal.print(`a send     ${percentiles}   max ${millis(latencies.maxMs)}`)
  if (load.repeated > 0)
    terminal.print(`retried    ${counted(load.repeated, 'send')}: the broker was busy or timed out`)
  terminal.print(`memory     ${grouped(resourceUsage().maxRSS / 1_024)} MiB peak RSS of this process`)
  terminal.print()
  return verdict(terminal, load, arrivals)
}

function verdict(
  terminal: Terminal,
  { failed, firstError, acknowledged, options }: SendLoad,
  arrivals: Arrivals
): boolean {
  const { messages } = options
  const lost = acknowledged - arrivals.distinct
  const duplicates = counted(arrivals.duplicates, 'duplicate')
  if (arrivals.distinct === messages && arrivals.corrupt === 0 && failed === 0) {
    terminal.print(
      `OK: ${counted(messages, 'message')} sent, each of them received, every checksum valid, ${duplicates}`
    )
    return true
  }
  terminal.print(`FAILED: ${grouped(arrivals.distinct)} of ${counted(messages, 'message')} received, ${duplicates}`)
  if (failed > 0) terminal.print(`  ${counted(failed, 'send')} failed, the first one: ${firstError!.message}`)
  if (arrivals.corrupt > 0) terminal.print(`  ${counted(arrivals.corrupt, 'message')} with a wrong length or checksum`)
  if (lost > 0) terminal.print(`  ${counted(lost, 'message')} acknowledged but not received`)
  if (arrivals.distinct < messages) terminal.print(`  not received: ${arrivals.missing(SHOWN_RANGES)}`)
  return false
}

function rate(count: number, ms: number): string {
  const perSecond = ms === 0 ? 0 : (count * 1_000) / ms
  return `${grouped(count)} in ${(ms / 1_000).toFixed(2)} s, ${grouped(perSecond)} messages/s`
}

function millis(ms: number): string {
  return `${ms.toFixed(ms < 10 ? 2 : 1)} ms`
}
