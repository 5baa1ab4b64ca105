import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import type { Published, TopicDetails } from '../types.js'
import { Alert, ReadOnly } from './parts.js'
import { href } from './route.js'
import { address, isWritable, post } from './server.js'
import { useAction } from './use-action.js'
import { useApi } from './use-api.js'

/** A form that publishes one message. */
export function Publish({ query }: { readonly query: URLSearchParams }): JSX.Element {
  const topic = query.get('topic') ?? ''
  const isParent = useApi<TopicDetails>(address('/api/topic', { topic })).data?.isParent ?? false
  const { result, error, isRunning = false, run } = useAction<Published>()
  const lastSent = useRef('')
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    const { elements } = event.currentTarget as HTMLFormElement
    const text = (name: string): string => (elements.namedItem(name) as HTMLInputElement).value
    const property = text('properties')
      .split('\n')
      .filter(line => line.trim() !== '')
    const place = isParent ? 'liteTopic' : 'orderingKey'
    const values = { topic, tags: text('tags'), keys: text('keys'), [place]: text(place), property }
    const [url, body] = [address('/api/messages/publish', values), text('body')]
    const message = `${url} ${body}`
    const isRepeat = result !== undefined && message === lastSent.current
    if (isRepeat && !confirm('You have just published this message. Publish it again?')) return
    lastSent.current = message
    run(post(url, { body }))
  }
  return (
    <>
      <h1>
        Publish to <a href={href('topic', { topic })}>{topic}</a>
      </h1>
      {isWritable ? (
        <form class="stack" onSubmit={submit}>
          <label>
            Body <textarea name="body" required rows={10} spellcheck={false} />
          </label>
          <div class="tools">
            <label>
              Tag <input name="tags" />
            </label>
            <label>
              Keys, separated by spaces <input name="keys" />
            </label>
            {isParent ? (
              <label key="lite">
                Lite topic <input name="liteTopic" required defaultValue={query.get('liteTopic') ?? ''} />
              </label>
            ) : (
              <label>
                Ordering key <input name="orderingKey" />
              </label>
            )}
          </div>
          <label>
            Properties, one name=value per line <textarea name="properties" rows={3} spellcheck={false} />
          </label>
          <p class="tools">
            <button type="submit" class="primary" disabled={isRunning}>
              Publish
            </button>
            <output>
              {result !== undefined && (
                <>
                  Published as <a href={href('messages', { topic, id: result.msgId })}>{result.msgId}</a>
                </>
              )}
            </output>
          </p>
          <Alert error={error} />
        </form>
      ) : (
        <ReadOnly action="publish messages" />
      )}
    </>
  )
}
