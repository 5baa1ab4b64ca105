import type { JSX } from 'preact'
import { counted } from '../../format.js'
import type { TailStep } from '../types.js'
import { count } from './format.js'
import { MessageTable } from './message-table.js'
import { href } from './route.js'
import { address, get, isWritable } from './server.js'
import { useReader } from './use-api.js'
import { useKept } from './use-kept.js'

const POLL_MS = 1_000
const MAX_ROWS = 200

/** The sum of all polls. */
interface Seen extends TailStep {
  readonly arrived: number
}

/** The messages of a topic or lite topic as they arrive. It joins no group and changes no offsets. */
export function Tail({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const [topic, liteTopic] = [query.get('topic') ?? '', query.get('liteTopic') || undefined]
  const path = liteTopic === undefined ? '/api/messages/tail' : '/api/lite-topics/tail'
  const [isPaused, setPaused] = useKept('paused', false)
  const read = async (last: Seen | undefined, signal: AbortSignal): Promise<Seen> => {
    const { rows = [], arrived = 0, skipped = 0, cursor } = last ?? {}
    const step = await get<TailStep>(address(path, { topic, liteTopic, cursor }), signal)
    return {
      ...step,
      rows: [...step.rows, ...rows].slice(0, MAX_ROWS),
      arrived: arrived + step.rows.length + step.skipped,
      skipped: skipped + step.skipped
    }
  }
  const reader = { source: path, read, wantsMore: () => !isPaused, everyMs: POLL_MS, isKept: true }
  const { data: seen } = useReader(reader, isPaused)

  return (
    <>
      <h1>
        Live tail of {liteTopic !== undefined && `${liteTopic} in `}
        <a href={href('topic', { topic })}>{topic}</a>
      </h1>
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
          <MessageTable
            rows={seen.rows}
            empty={seen.isMissing ? `Topic ${topic} does not exist. Waiting for it…` : 'Waiting for new messages…'}
          />
        </>
      )}
    </>
  )
}
