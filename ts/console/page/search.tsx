import type { JSX } from 'preact'
import { counted } from '../../format.js'
import { PAGE_ROWS } from '../page-rows.js'
import type { SearchStep } from '../types.js'
import { count } from './format.js'
import { MessageTable } from './message-table.js'
import type { Values } from './server.js'
import { address, get } from './server.js'
import { useReader } from './use-api.js'
import { useKept } from './use-kept.js'

/** A search pauses after this many messages or a page of matches, so that it cannot read a large topic unattended. */
const MESSAGES_PER_RUN = 100_000

/** How many messages a search has scanned and found when it pauses. */
interface Goal {
  readonly scanned: number
  readonly found: number
}

const STOPPED: Goal = { scanned: 0, found: 0 }

function goalAfter(last: SearchStep | undefined): Goal {
  return { scanned: (last?.scanned ?? 0) + MESSAGES_PER_RUN, found: (last?.rows.length ?? 0) + PAGE_ROWS }
}

/** Searches the bodies of a topic from the newest message backwards, and shows its progress. */
export function BodySearch({ values }: { readonly values: Values }): JSX.Element {
  const source = address('/api/messages/search', values)
  const [goal, setGoal] = useKept(`goal of ${source}`, goalAfter(undefined))
  const wantsMore = (last: SearchStep | undefined): boolean =>
    last?.remaining !== 0 && (last?.scanned ?? 0) < goal.scanned && (last?.rows.length ?? 0) < goal.found
  const read = (last: SearchStep | undefined, signal: AbortSignal): Promise<SearchStep> => step(values, last, signal)
  const { data, hasFailed } = useReader({ source, read, wantsMore, isKept: true }, goal)
  const isRunning = wantsMore(data) && !hasFailed
  const { rows = [], scanned = 0, remaining } = data ?? {}
  const total = scanned + (remaining ?? 0)
  return (
    <>
      <p class="tools">
        <progress aria-label="Search progress" max={total || 1} value={remaining === 0 ? total || 1 : scanned} />
        <output>{`Searched ${count(scanned)} of ${counted(total, 'message')}, found ${count(rows.length)}`}</output>
        {remaining !== 0 && (
          <button type="button" onClick={() => setGoal(isRunning ? STOPPED : goalAfter(data))}>
            {isRunning ? 'Stop' : 'Search older messages'}
          </button>
        )}
      </p>
      <MessageTable rows={rows} empty={remaining === 0 ? 'No body contains this text.' : 'No matches so far.'} />
    </>
  )
}

/** The sum of the steps so far and the next one. */
async function step(values: Values, last: SearchStep | undefined, signal: AbortSignal): Promise<SearchStep> {
  const { rows = [], scanned = 0, cursor } = last ?? {}
  const next = await get<SearchStep>(address('/api/messages/search', { ...values, cursor }), signal)
  return {
    ...next,
    rows: [...rows, ...next.rows].sort((a, b) => b.storeTimestamp - a.storeTimestamp),
    scanned: scanned + next.scanned
  }
}
