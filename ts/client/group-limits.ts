/** The limits of a group as a broker reports them. The console's page uses this too, so it imports nothing. */

/** The limits of a group on a broker, and whether they keep its messages waiting. */
export interface GroupLimitState {
  /** How many messages its consumers may hold at a time. */
  readonly maxInFlight?: number
  /** Deliveries per second. */
  readonly rateLimit?: number
  /** The limit that is used up. */
  readonly reached?: 'maxInFlight' | 'rateLimit'
}

/** `5 in flight, 20/s`; empty without limits. With `only`, just that limit. */
export function limitsText(limits: GroupLimitState, only?: GroupLimitState['reached']): string {
  const { maxInFlight, rateLimit } = limits
  return [
    ...(maxInFlight === undefined || only === 'rateLimit' ? [] : [`${maxInFlight} in flight`]),
    ...(rateLimit === undefined || only === 'maxInFlight' ? [] : [rateText(rateLimit)])
  ].join(', ')
}

function rateText(perSecond: number): string {
  return perSecond < 1 ? `1 in ${Number((1 / perSecond).toPrecision(6))} s` : `${Number(perSecond.toPrecision(7))}/s`
}
