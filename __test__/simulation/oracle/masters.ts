/** The rules of several plain masters: a sick server holds up only what must go to it, and reorders no key. */
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { SendLoop } from '../clients/send-loop.js'
import type { QueueEvent } from '../clients/service-group.js'
import { SERVICE_TOPIC } from '../clients/service.js'
import type { SentMessage } from '../model/message.js'
import { type Topic, isSameQueue } from '../model/topic.js'
import type { World } from '../world.js'
import { Violation } from './violation.js'

/** How many rounds of a loop a fault may fail or hold up. */
export type Allowance = (loop: SendLoop) => number

/** Waits until each loop has had so many prompt rounds in a row. It counts, so a slow machine only takes longer. */
export function sendsFlow(world: World, loops: readonly SendLoop[], rounds: number, allowed: Allowance): Promise<void> {
  for (const loop of loops) loop.streak = 0
  return world.wait.until('isolated', 0, () => {
    const hit = loops.find(loop => loop.setbacks.length > allowed(loop))
    if (hit) throw new Violation('isolated', `${hit} had ${hit.setbacks.length} setbacks: ${hit.setbacks.at(-1)}`)
    const behind = loops.find(({ streak }) => streak < rounds)
    return behind === undefined ? '' : `${behind} does not recover: ${behind.setbacks.at(-1)}`
  })
}

/** Half the time between two periodic lookups, which would find a returned master in any case. */
const RECEIVE_MS = 15_000

export function serviceReceives({ masters, service, wait }: World, messages: readonly SentMessage[]): Promise<void> {
  const began = performance.now()
  return wait.until('delivered', 0, async () => {
    const missing = messages.find(({ id }) => !service.group.received.has(id))
    if (missing === undefined) return ''
    const isLate = performance.now() - began > RECEIVE_MS && !masters.stoodStillSince(began)
    if (isLate) throw new Violation('isolated', `the service still lacks ${missing}\n${await service.describe()}`)
    return `the service lacks ${missing}`
  })
}

/** Waits until the service's members have divided the readable queues. */
export function queuesAreDivided({ cluster, model, service, wait }: World): Promise<void> {
  const { readQueueNums } = model.confirmed.get(`topic ${SERVICE_TOPIC}`) as { readQueueNums: number }
  return wait.until('divided', 0, () => service.group.problemOfDivision(readQueueNums * cluster.brokers.length))
}

/** @param sinceMs load that has stopped a process since then looks like trouble of every master */
export function checkUndisturbed({ masters, trace }: World, events: readonly QueueEvent[], sinceMs: number): void {
  if (events.length === 0) return
  const text = events.map(event => event.text).join(', ')
  if (!masters.stoodStillSince(sinceMs)) throw new Violation('undisturbed', text)
  trace.count('disturbance excused', text)
}

/** For messages that were sent to a master when it had long been silent. */
export function checkHeldInClient(messages: readonly SentMessage[]): void {
  const written = messages.find(({ failure, isReportedUnstored }) => failure !== undefined && !isReportedUnstored)
  if (written !== undefined) throw new Violation('held', `${written}: ${written.failure}`)
}

/** Needs an audit just before. */
export function checkKeysStayed({ entries }: Topic, loops: readonly SendLoop[]): void {
  for (const { name, queue } of loops.flatMap(({ key }) => key ?? [])) {
    const moved = entries.find(entry => entry.message.key === name && !isSameQueue(entry, queue))
    if (moved) throw new Violation('home', `${moved.message} has left ${queue.brokerName}:${queue.queueId}`)
  }
}

/** Both name servers come to have the writable queues of every master. */
export function routesAreWhole({ cluster, model, remoting, wait }: World): Promise<void> {
  const lookup = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic: SERVICE_TOPIC } }
  const { writeQueueNums } = model.confirmed.get(`topic ${SERVICE_TOPIC}`) as { writeQueueNums: number }
  return wait.until('routed', 0, async () => {
    for (const { address } of cluster.nameServers) {
      const route = Buffer.from((await remoting.invoke(address, lookup, { timeoutMs: 10_000 })).body ?? []).toString()
      const isOnAll = (field: string): boolean => route.split(field).length > cluster.brokers.length
      if (!isOnAll('"perm":6') || !isOnAll(`"writeQueueNums":${writeQueueNums}`)) return `${address} has "${route}"`
    }
    return ''
  })
}
