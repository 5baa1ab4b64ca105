import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { ReplayProgress } from '../types.js'
import { count } from './format.js'
import { Alert, ReadOnly } from './parts.js'
import type { Values } from './server.js'
import { address, isWritable, post } from './server.js'

const REPUBLISH_QUESTION =
  'Republish to the original topic? Every group that subscribes to it will get the message again.'
const AGAIN_QUESTION = 'This dead letter was replayed before. Replay it again? It will be delivered once more.'

/** The button that replays dead letters, and its progress. Leaving the page stops the replay; the next one resumes it. */
export function Replay(properties: {
  readonly group: string
  /** The position of one letter, or a `reason`. @default all pending letters */
  readonly selection?: Values
  readonly label: string
  readonly isDisabled?: boolean
  readonly onEnd?: () => void
}): JSX.Element {
  const { group, selection = {}, label, isDisabled = false, onEnd } = properties
  const [onlyGroup, setOnlyGroup] = useState(true)
  const [status, setStatus] = useState('')
  const [error, setError] = useState<string>()
  const [running, setRunning] = useState<AbortController>()
  useEffect(() => () => running?.abort(), [running])
  if (!isWritable) return <ReadOnly action="replay dead letters" />

  const start = async (): Promise<void> => {
    if (!onlyGroup && !confirm(REPUBLISH_QUESTION)) return
    const controller = new AbortController()
    const { signal } = controller
    const onProgress = ({ sent, total, wasReplayed }: ReplayProgress): void =>
      setStatus(wasReplayed ? 'It was replayed before.' : `Replayed ${count(sent)} of ${count(total)}`)
    const values = { ...selection, group, ...(!onlyGroup && { onlyGroup }) }
    const send = (again: boolean): Promise<ReplayProgress> =>
      post(address('/api/dead-letters/replay', { ...values, again }), { signal, onProgress })
    setRunning(controller)
    setStatus('')
    setError(undefined)
    try {
      const { wasReplayed } = await send(false)
      if (wasReplayed && confirm(AGAIN_QUESTION)) await send(true)
    } catch (cause) {
      setError(signal.aborted ? 'The replay was stopped.' : (cause as Error).message)
    }
    setRunning(undefined)
    onEnd?.()
  }

  return (
    <>
      <p class="tools">
        {running === undefined ? (
          <button type="button" class="primary" disabled={isDisabled} onClick={() => void start()}>
            {label}
          </button>
        ) : (
          <button type="button" onClick={() => running.abort()}>
            Stop
          </button>
        )}
        <label>
          <input type="checkbox" checked={onlyGroup} onChange={event => setOnlyGroup(event.currentTarget.checked)} />{' '}
          Only to this group
        </label>
        <output>{status}</output>
      </p>
      <Alert error={error} />
    </>
  )
}
