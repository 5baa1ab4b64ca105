/**
 * Drains the node of this process before it stops. It takes the steps of `drain`, but needs no connection and no user.
 */
import { Drain, type DrainResult, POLL_MS, parseDrainedNode } from '../admin/failover/drain.js'
import { parseGroups } from '../admin/failover/replica-groups.js'
import { ResponseBody } from '../admin/requests/response-body.js'
import { toError } from '../errors.js'
import { span } from '../format.js'
import type { NodeBrokers } from '../server/node-brokers.js'
import { pause, timers } from '../timers.js'
import type { Terminal } from './terminal.js'

/** With the shutdown after it, this fits into the 10 s that Docker allows by default. */
const HAND_OVER_TIMEOUT_MS = 5_000

/**
 * Hands over the node's masters, and waits up to `clientsTimeoutMs` for Apache's clients. It never rejects: the stop
 * has to go on.
 */
export async function drainBeforeStop(
  terminal: Terminal,
  brokers: NodeBrokers,
  clientsTimeoutMs: number
): Promise<void> {
  try {
    const { handedOver } = await drainOwnNode(terminal, brokers, clientsTimeoutMs)
    if (handedOver.length > 0) terminal.print(`handed over ${handedOver.join(', ')}`)
  } catch (error) {
    terminal.print(`stopping without a complete hand-over: ${toError(error).message}`)
  }
}

async function drainOwnNode(terminal: Terminal, brokers: NodeBrokers, clientsTimeoutMs: number): Promise<DrainResult> {
  const progress = new Drain()
  let servesClients = false
  for (let reported: string | undefined; ; await pause(POLL_MS)) {
    const limitMs = servesClients ? clientsTimeoutMs + HAND_OVER_TIMEOUT_MS : HAND_OVER_TIMEOUT_MS
    const state = await within(brokers.drain(), progress.startMs, limitMs, reported ?? 'the controllers')
    const report = ResponseBody.parse('the state of the drain', state)
    const node = parseDrainedNode(report.object('node'))
    const elapsedMs = timers.now() - progress.startMs
    const clientsNeedMs = elapsedMs < clientsTimeoutMs ? node.clientsNeedMs : 0
    const outcome = report.flag('awaitsLeader')
      ? 'the controllers to elect a leader'
      : await progress.step({ ...node, clientsNeedMs }, parseGroups(report), (name, to) => brokers.handOver(name, to))
    if (typeof outcome !== 'string') return outcome
    servesClients = node.leads.length === 0 && clientsNeedMs !== 0
    if (elapsedMs >= HAND_OVER_TIMEOUT_MS && !servesClients)
      throw new Error(`it has waited ${span(elapsedMs)} for ${outcome}`)
    if (outcome !== reported) terminal.print(`waiting for ${outcome}`)
    reported = outcome
  }
}

/** A controller that hangs holds up each poll for seconds, which must not extend the stop. */
async function within<T>(work: Promise<T>, startMs: number, limitMs: number, awaited: string): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const expiry = new Promise<never>((_, reject) => {
    const expire = (): void => reject(new Error(`it has waited ${span(limitMs)} for ${awaited}`))
    timer = timers.setTimeout(expire, Math.max(0, startMs + limitMs - timers.now()))
  })
  return await Promise.race([work, expiry]).finally(() => timers.clearTimeout(timer))
}
