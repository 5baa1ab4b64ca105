import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { effectNotes, effectText } from '../../admin/groups/reset-effect.js'
import type { GroupDetails, ResetPlan } from '../types.js'
import { TIME_ZONE, count } from './format.js'
import type { Column } from './parts.js'
import { Alert, Loading, ReadOnly, Table } from './parts.js'
import { href } from './route.js'
import type { Values } from './server.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'
import { useApi } from './use-api.js'

const COLUMNS: readonly Column<ResetPlan['queues'][number]>[] = [
  { title: 'Queue', cell: ({ brokerName, queueId }) => `${brokerName}:${queueId}` },
  { title: 'Old offset', kind: 'number', cell: ({ from }) => count(from) },
  { title: 'New offset', kind: 'number', cell: ({ to }) => count(to) },
  { title: 'Skipped', kind: 'number', cell: ({ skipped }) => count(skipped) },
  { title: 'Redelivered', kind: 'number', cell: ({ redelivered }) => count(redelivered) }
]

/** Resets the offsets of a group in a topic, after a preview. */
export function Reset({ group }: { readonly group: string }): JSX.Element {
  const { data } = useApi<GroupDetails>(address('/api/group', { group }))
  const [target, setTarget] = useState('time')
  // Any change to the form discards the preview, so that only what was shown can be applied.
  const [previewed, setPreviewed] = useState<Values>()
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const form = new FormData(event.currentTarget as HTMLFormElement)
    const to = target === 'time' ? new Date(String(form.get('time'))).getTime() : target
    setPreviewed({ group, topic: String(form.get('topic')), to, requestedAt: Date.now() })
  }
  return (
    <>
      <h1>
        Reset offsets of <a href={href('group', { group })}>{group}</a>
      </h1>
      {data?.topics.length === 0 && <p class="quiet">This group has not consumed any topic.</p>}
      {!isWritable && <ReadOnly action="reset offsets" />}
      {isWritable && data !== undefined && data.topics.length > 0 && (
        <form class="tools" onSubmit={submit} onInput={() => setPreviewed(undefined)}>
          <label>
            Topic
            <select name="topic">
              {data.topics.map(topic => (
                <option key={topic}>{topic}</option>
              ))}
            </select>
          </label>
          <label>
            Reset to
            <select value={target} onInput={event => setTarget(event.currentTarget.value)}>
              <option value="time">A point in time</option>
              <option value="begin">The oldest message</option>
              <option value="end">The end: skip the backlog</option>
            </select>
          </label>
          {target === 'time' && (
            <label>
              Time ({TIME_ZONE}) <input name="time" type="datetime-local" step="1" required />
            </label>
          )}
          <button type="submit">Preview</button>
        </form>
      )}
      {previewed !== undefined && <Preview key={JSON.stringify(previewed)} values={previewed} />}
    </>
  )
}

function Preview({ values }: { readonly values: Values }): JSX.Element {
  const preview = useApi<ResetPlan>(address('/api/offsets/preview', values))
  const { result, error, isRunning = false, run } = useAction<ResetPlan>()
  const plan = result ?? preview.data
  if (plan === undefined) return <Loading />
  const effect = effectText(plan)
  const isBroadcasting = plan.offsets === 'broadcasting'
  return (
    <>
      <p role="status">
        <strong>{result === undefined ? `Preview: this reset ${effect}.` : `Done: the reset ${effect}.`}</strong>
      </p>
      {effectNotes(plan).map(note => (
        <p key={note}>{note}</p>
      ))}
      {plan.offsets !== 'lite' && (
        <Table
          // Members of a broadcasting group keep their own offsets, so the old ones are unknown.
          columns={COLUMNS.filter(({ title }) => !isBroadcasting || title === 'Queue' || title === 'New offset')}
          rows={plan.queues}
          keyOf={({ brokerName, queueId }) => `${brokerName}:${queueId}`}
          empty="The topic has no queues."
        />
      )}
      <Alert error={error} />
      {result === undefined && (
        <p class="tools spaced">
          <button
            type="button"
            class="danger"
            disabled={isRunning}
            onClick={() => run(post(address('/api/offsets/reset', values)))}
          >
            Reset offsets
          </button>
          <span class="quiet">The numbers change if messages are sent after the preview.</span>
        </p>
      )}
    </>
  )
}
