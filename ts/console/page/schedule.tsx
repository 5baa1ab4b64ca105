import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { ScheduleForm, ScheduleSaved } from '../types.js'
import { Alert, ReadOnly } from './parts.js'
import { href } from './route.js'
import type { Values } from './server.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'
import { useApi } from './use-api.js'

/** One schedule in a form; without a name, a new one. */
export function Schedule({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const [name, cluster] = [query.get('name'), query.get('cluster') ?? '']
  return (
    <>
      <h1>{name === null ? 'New schedule' : `Schedule ${name}`}</h1>
      {name === null ? <Form cluster={cluster} given={{}} /> : <Existing name={name} cluster={cluster} />}
    </>
  )
}

function Existing({ name, cluster }: { readonly name: string; readonly cluster: string }): JSX.Element {
  const { data } = useApi<ScheduleForm>(address('/api/schedule', { name, cluster }))
  return (
    <>
      <Alert error={data?.problem} />
      {data !== undefined && <Form cluster={cluster} given={data} />}
    </>
  )
}

function Field(properties: {
  readonly label: string
  readonly name: string
  readonly value: string | number | undefined
  readonly isRequired?: boolean
}): JSX.Element {
  const { label, name, value = '', isRequired = false } = properties
  return (
    <label>
      {label} <input name={name} required={isRequired} defaultValue={String(value)} spellcheck={false} />
    </label>
  )
}

/** Saves a form and returns to the list. It asks before it brings back a schedule that somebody has deleted. */
async function save(values: Values, body: string, isNew: boolean): Promise<void> {
  const url = address('/api/schedules/set', { ...values, isNew, isEdit: !isNew })
  const { wasDeleted } = await post<ScheduleSaved>(url, { body })
  if (!wasDeleted) return location.assign(href('schedules'))
  const warning = `Schedule ${values['name']} was deleted after this form was opened.`
  if (!confirm(`${warning} Create it again?`)) throw new Error(`${warning} Nothing was saved.`)
  return save(values, body, true)
}

function Form({ cluster, given }: { readonly cluster: string; readonly given: Partial<ScheduleForm> }): JSX.Element {
  const [isInterval, setIsInterval] = useState(given.everyMs !== undefined)
  const { error, isRunning = false, run } = useAction<unknown>()
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.currentTarget as HTMLFormElement
    const input = (name: string): HTMLInputElement | null => elements.namedItem(name) as HTMLInputElement | null
    const names = ['name', 'topic', 'liteTopic', 'cron', 'timeZone', 'everyMs', 'waitFor', 'tags', 'keys', 'priority']
    const values = {
      ...Object.fromEntries(names.map(name => [name, input(name)?.value ?? (name === 'name' ? given.name : '')])),
      cluster,
      all: input('all')!.checked,
      property: input('properties')!
        .value.split('\n')
        .filter(line => line.trim() !== '')
    }
    run(save(values, input('body')!.value, given.name === undefined))
  }
  return (
    <form class="stack" onSubmit={submit}>
      <div class="tools">
        {given.name === undefined && <Field label="Name" name="name" value="" isRequired />}
        <Field label="Topic" name="topic" value={given.topic} isRequired />
        <Field label="Lite topic" name="liteTopic" value={given.liteTopic} />
      </div>
      <div class="tools">
        <label>
          <input type="checkbox" checked={isInterval} onChange={event => setIsInterval(event.currentTarget.checked)} />{' '}
          Fixed interval
        </label>
        {isInterval ? (
          <Field key="everyMs" label="Milliseconds" name="everyMs" value={given.everyMs} isRequired />
        ) : (
          <>
            <Field label="Cron expression" name="cron" value={given.cron} isRequired />
            <Field label="Time zone" name="timeZone" value={given.timeZone ?? 'UTC'} />
          </>
        )}
      </div>
      <label>
        <input type="checkbox" name="all" defaultChecked={given.catchUp === 'all'} /> After downtime, send a message for
        every missed time
      </label>
      <Field label="Skip times until this group has finished the last message" name="waitFor" value={given.waitFor} />
      <label>
        Body <textarea name="body" required rows={6} spellcheck={false} defaultValue={given.body ?? ''} />
      </label>
      <div class="tools">
        <Field label="Tag" name="tags" value={given.tags} />
        <Field label="Keys, separated by spaces" name="keys" value={given.keys} />
        <Field label="Priority" name="priority" value={given.priority} />
      </div>
      <label>
        Properties, one name=value per line{' '}
        <textarea name="properties" rows={3} spellcheck={false} defaultValue={given.properties ?? ''} />
      </label>
      {!isWritable && <ReadOnly action="change schedules" />}
      {isWritable && given.isEditable === false && (
        <p class="quiet">This form cannot keep the bytes of this message. Change the schedule in code.</p>
      )}
      {isWritable && given.isEditable !== false && (
        <p class="tools">
          <button type="submit" class="primary" disabled={isRunning}>
            Save
          </button>
        </p>
      )}
      <Alert error={error} />
    </form>
  )
}
