import { useEffect } from 'preact/hooks'
import type { Coverage } from '../types.js'
import type { Reading } from './freshness.js'
import { useReport } from './freshness.js'
import { get } from './server.js'
import { useKept } from './use-kept.js'

/** A server that hangs fails no request, so data is marked as stale when its refresh takes longer than this. */
const PATIENCE_MS = 10_000

/** The server's last response. `Freshness` shows why there is none, or why it is stale or partial. */
export interface ApiResult<T> {
  readonly data?: T | undefined
  /** Whether the last request has failed. */
  readonly hasFailed: boolean
}

/** A series of requests. */
export interface Reader<T> {
  /** Names what it reads. */
  readonly source: string
  /** Sends one request. @param last the data that it has so far */
  readonly read: (last: T | undefined, signal: AbortSignal) => Promise<T>
  /** Whether to send a further request. @param sent how many it has sent in this revision */
  readonly wantsMore: (last: T | undefined, sent: number) => boolean
  /** The pause between requests. Without one, a failure ends the series. */
  readonly everyMs?: number | undefined
  /** Whether the data is still there when the user goes back to the view. */
  readonly isKept?: boolean
}

interface State<T> extends Omit<Reading, 'absent'> {
  readonly source?: string
  readonly data?: T
}

/** Fetches a URL, and polls it if `everyMs` is given. A new URL or `revision` fetches again. */
export function useApi<T>(url: string, everyMs?: number, revision = 0): ApiResult<T> {
  const reader: Reader<T> = {
    source: url,
    read: (_last, signal) => get<T>(url, signal),
    wantsMore: (_last, sent) => everyMs !== undefined || sent === 0,
    everyMs
  }
  return useReader(reader, revision)
}

/** Runs a reader, and again for a new source or `revision`. The old data stays until the first request has ended. */
export function useReader<T>(reader: Reader<T>, revision: unknown): ApiResult<T> {
  const { source, isKept } = reader
  const [state, setState] = useKept<State<T>>(isKept ? source : undefined, {})
  useEffect(() => {
    const controller = new AbortController()
    void follow(reader, state.source === source ? state : { source }, controller.signal, setState)
    return () => controller.abort()
  }, [source, revision])
  const { data, error, readAt } = state
  useReport({ error, readAt, absent: (data as Coverage | undefined)?.absent })
  return { data, hasFailed: error !== undefined }
}

async function follow<T>(
  { source, read, wantsMore, everyMs }: Reader<T>,
  first: State<T>,
  signal: AbortSignal,
  show: (state: State<T>) => void
): Promise<void> {
  let state = first
  const showDelay = (): void => {
    if (signal.aborted || state.data === undefined || state.error !== undefined) return
    show({ ...state, error: `The console's server has not responded for ${PATIENCE_MS / 1_000} seconds.` })
  }
  for (let sent = 0; !signal.aborted && wantsMore(state.data, sent); sent++) {
    const timer = setTimeout(showDelay, PATIENCE_MS)
    state = await read(state.data, signal).then(
      data => ({ source, data, readAt: Date.now() }),
      (error: Error) => ({ ...state, error: error.message })
    )
    clearTimeout(timer)
    if (signal.aborted) return
    show(state)
    if (everyMs !== undefined) await nextPoll(everyMs, signal)
    else if (state.error !== undefined) return
  }
}

/** Waits, and keeps waiting while the tab is hidden. */
async function nextPoll(everyMs: number, signal: AbortSignal): Promise<void> {
  await new Promise(resolve => setTimeout(resolve, everyMs))
  while (document.hidden && !signal.aborted) {
    await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }))
  }
}
