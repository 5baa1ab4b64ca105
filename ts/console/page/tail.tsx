import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { counted } from '../../format.js'
import type { MessageRow, TailStep } from '../types.js'
import { count } from './format.js'
import { MessageTable } from './message-table.js'
import { Alert } from './parts.js'
import { href } from './route.js'
import { address, get, isWritable } from './server.js'
import { nextPoll } from './use-api.js'

const POLL_MS = 1_000
const MAX_ROWS = 200

/** The messages of a topic or lite topic as they arrive. It joins no group and changes no offsets. */
export function Tail({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const [topic, liteTopic] = [query.get('topic') ?? '', query.get('liteTopic') || undefined]
  const path = liteTopic === undefined ? '/api/messages/tail' : '/api/lite-topics/tail'
  const [seen, setSeen] = useState<{ rows: readonly MessageRow[]; arrived: number; skipped: number }>()
  const [isPaused, setPaused] = useState(false)
  const [error, setError] = useState<string>()
  const cursor = useRef<string | undefined>(undefined)
  useEffect(() => {
    if (isPaused) return undefined
    const controller = new AbortController()
    const { signal } = controller
    const poll = async (): Promise<void> => {
      while (!signal.aborted) {
        try {
          const step = await get<TailStep>(address(path, { topic, liteTopic, cursor: cursor.current }), signal)
          cursor.current = step.cursor
          setSeen(({ rows, arrived, skipped } = { rows: [], arrived: 0, skipped: 0 }) => ({
            rows: [...step.rows, ...rows].slice(0, MAX_ROWS),
            arrived: arrived + step.rows.length + step.skipped,
            skipped: skipped + step.skipped
          }))
          setError(undefined)
        } catch (cause) {
          if (!signal.aborted) setError((cause as Error).message)
        }
        await nextPoll(POLL_MS, signal)
      }
    }
    void poll()
    return () => controller.abort()
  }, [isPaused])

  return (
    <>
      <h1>
        Live tail of {liteTopic !== undefined && `${liteTopic} in `}
        <a href={href('topic', { topic })}>{topic}</a>
      </h1>
      <Alert error={error} />
      {seen !== undefined && (
        <>
          <p class="tools">
            <button type="button" onClick={() => setPaused(!isPaused)}>
              {isPaused ? 'Resume' : 'Pause'}
            </button>
            {liteTopic !== undefined && isWritable && (
              <a class="button" href={href('publish', { topic, liteTopic })}>
                Publish
              </a>
            )}
            <span class="quiet">
              {counted(seen.arrived, liteTopic === undefined ? 'new message' : 'message')}
              {seen.skipped > 0 && `, ${count(seen.skipped)} skipped to keep up`}
            </span>
          </p>
          <MessageTable rows={seen.rows} empty="Waiting for new messages…" />
        </>
      )}
    </>
  )
}
