import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { localTime } from '../../format.js'
import type { MessagePage } from '../types.js'
import { TIME_ZONE } from './format.js'
import { useList } from './list.js'
import { MessageList } from './message-table.js'
import { Alert } from './parts.js'
import { href } from './route.js'
import { BodySearch } from './search.js'
import { isWritable } from './server.js'
import { forgetKept } from './use-kept.js'

/** The form fields that become query parameters. */
const FIELDS = ['topic', 'key', 'id', 'text'] as const

/** The messages of a topic: the newest, or by time, key, id or body text. */
export function Messages({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const topic = query.get('topic') ?? ''
  const before = Number(query.get('before') ?? 0)
  // Submitting the same search again does not change the route, but should show new messages.
  const [submissions, setSubmissions] = useState(0)
  const onSubmit = (event: SubmitEvent): void => {
    submit(event)
    forgetKept()
    setSubmissions(submissions + 1)
  }
  return (
    <>
      <h1>Messages</h1>
      <form class="tools" onSubmit={onSubmit} key={query.toString()}>
        <label>
          Topic <input name="topic" required value={topic} />
        </label>
        <label>
          Key <input name="key" value={query.get('key') ?? ''} />
        </label>
        <label>
          Message id <input name="id" value={query.get('id') ?? ''} />
        </label>
        <label>
          Body contains <input name="text" value={query.get('text') ?? ''} />
        </label>
        <label>
          Before ({TIME_ZONE}){' '}
          <input name="before" type="datetime-local" step="1" value={before > 0 ? inputTime(before) : ''} />
        </label>
        <button type="submit">Search</button>
      </form>
      {topic === '' ? (
        <p class="quiet">
          Enter a topic, or pick one under <a href={href('topics')}>Topics</a>.
        </p>
      ) : (
        <>
          <p class="tools">
            <TopicActions topic={topic} />
          </p>
          <Results key={`${query} ${submissions}`} query={query} />
        </>
      )}
    </>
  )
}

/** Navigates to the search that the form describes. */
function submit(event: SubmitEvent): void {
  event.preventDefault()
  const form = new FormData(event.currentTarget as HTMLFormElement)
  const text = (name: string): string => String(form.get(name)).trim()
  const before = text('before')
  location.hash = href('messages', {
    ...Object.fromEntries(FIELDS.map(name => [name, text(name)])),
    before: before === '' ? '' : new Date(before).getTime()
  })
}

/** The value format of a `datetime-local` input. */
function inputTime(ms: number): string {
  return localTime(ms).replace(' ', 'T')
}

function Stored({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const { data } = useList<MessagePage>('/api/messages', Object.fromEntries(query))
  return <MessageList page={data} empty="No messages found." />
}

function Results({ query }: { readonly query: URLSearchParams }): JSX.Element {
  if (!query.has('text')) return <Stored query={query} />
  if (query.has('key') || query.has('id'))
    return <Alert error="Search by key, by message id or in bodies, one at a time." />
  return <BodySearch values={Object.fromEntries(query)} />
}

/** Links to the live tail of a topic, and to the form that publishes to it. */
export function TopicActions({ topic }: { readonly topic: string }): JSX.Element {
  return (
    <>
      <a class="button" href={href('tail', { topic })}>
        Live tail
      </a>
      {isWritable && (
        <a class="button" href={href('publish', { topic })}>
          Publish
        </a>
      )}
    </>
  )
}
