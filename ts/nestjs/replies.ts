import type { WritePacket } from '@nestjs/microservices'
import { type Observable, Subject, catchError, concatMap, defer, lastValueFrom, map, of, takeUntil, tap } from 'rxjs'
import { timers } from '../timers.js'

/** Sends a reply. One without `isDisposed` announces another. */
export type Respond = (packet: WritePacket) => Promise<unknown>

/** Replies once, with the last value or the error. @throws if the reply cannot be sent */
export async function replyWithLast(values: Observable<unknown>, respond: Respond): Promise<void> {
  const last = await lastValueFrom(packetsOf(values), { defaultValue: { response: null } })
  await respond({ ...last, isDisposed: true })
}

/**
 * Replies with each value as it comes, one reply at a time so that they keep their order. `Server#send` of NestJS does
 * not tell when it has finished, and in version 10 it drops the values that come while a reply is in flight.
 *
 * @throws if a reply cannot be sent, which also unsubscribes from the values
 */
export async function replyWithEach(values: Observable<unknown>, respond: Respond): Promise<void> {
  let unsent = 0
  let isComplete = false
  let isDisposed = false
  const replies = packetsOf(values).pipe(
    tap({ next: () => unsent++, complete: () => (isComplete = true) }),
    concatMap(async packet => {
      // Most handlers complete right after their only value, and then one reply carries both.
      await Promise.resolve()
      isDisposed = --unsent === 0 && isComplete
      await respond(isDisposed ? { ...packet, isDisposed } : packet)
    })
  )
  await lastValueFrom(replies, { defaultValue: undefined })
  if (!isDisposed) await respond({ isDisposed: true })
}

function packetsOf(values: Observable<unknown>): Observable<WritePacket> {
  return values.pipe(
    map(response => ({ response })),
    catchError((err: unknown) => of({ err }))
  )
}

/**
 * Ends a stream that outlasts its requester, which would otherwise hold one of the consumer's calls for ever. The time
 * counts from the first value: before that the handler may be at work, and its interceptors have to see the result.
 */
export function limitedTo(values: Observable<unknown>, limitMs: number): Observable<unknown> {
  return defer(() => {
    const expired = new Subject<void>()
    let timer: NodeJS.Timeout | undefined
    return values.pipe(
      tap({
        next: () => (timer ??= timers.setTimeout(() => expired.next(), limitMs)),
        finalize: () => timers.clearTimeout(timer)
      }),
      takeUntil(expired)
    )
  })
}
