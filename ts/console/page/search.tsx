import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { counted } from '../../format.js'
import { PAGE_ROWS } from '../page-rows.js'
import type { MessageRow, SearchStep } from '../types.js'
import { count } from './format.js'
import { MessageTable } from './message-table.js'
import { Alert } from './parts.js'
import type { Values } from './server.js'
import { address, get } from './server.js'

/** A search pauses after this many messages or a page of matches, so that it cannot read a large topic unattended. */
const MESSAGES_PER_RUN = 100_000

interface Found {
  readonly rows: readonly MessageRow[]
  readonly scanned: number
  readonly remaining?: number
  readonly cursor?: string
}

/** Searches the bodies of a topic from the newest message backwards, and shows its progress. */
export function BodySearch({ values }: { readonly values: Values }): JSX.Element {
  const [found, setFound] = useState<Found>({ rows: [], scanned: 0 })
  const [isRunning, setRunning] = useState(true)
  const [error, setError] = useState<string>()
  useEffect(() => {
    if (!isRunning) return undefined
    const controller = new AbortController()
    setError(undefined)
    void run(values, found, controller.signal, setFound)
      .catch((cause: Error) => controller.signal.aborted || setError(cause.message))
      .finally(() => controller.signal.aborted || setRunning(false))
    return () => controller.abort()
  }, [isRunning])

  const { rows, scanned, remaining } = found
  const total = scanned + (remaining ?? 0)
  return (
    <>
      <Alert error={error} />
      <p class="tools">
        <progress aria-label="Search progress" max={total || 1} value={remaining === 0 ? total || 1 : scanned} />
        <output>{`Searched ${count(scanned)} of ${counted(total, 'message')}, found ${count(rows.length)}`}</output>
        {remaining !== 0 && (
          <button type="button" onClick={() => setRunning(!isRunning)}>
            {isRunning ? 'Stop' : 'Search older messages'}
          </button>
        )}
      </p>
      <MessageTable rows={rows} empty={remaining === 0 ? 'No body contains this text.' : 'No matches so far.'} />
    </>
  )
}

async function run(values: Values, start: Found, signal: AbortSignal, update: (found: Found) => void): Promise<void> {
  let found = start
  do {
    const step = await get<SearchStep>(address('/api/messages/search', { ...values, cursor: found.cursor }), signal)
    const rows = [...found.rows, ...step.rows].sort((a, b) => b.storeTimestamp - a.storeTimestamp)
    found = { ...step, rows, scanned: found.scanned + step.scanned }
    update(found)
  } while (
    found.remaining !== 0 &&
    found.scanned - start.scanned < MESSAGES_PER_RUN &&
    found.rows.length - start.rows.length < PAGE_ROWS
  )
}
