import type { JSX } from 'preact'
import { render } from 'preact'
import { Brokers } from './brokers.js'
import { DeadLetters } from './dead-letters.js'
import { Delayed } from './delayed.js'
import { Freshness } from './freshness.js'
import { Group } from './group.js'
import { Groups } from './groups.js'
import { LiteTopic } from './lite-topics.js'
import { Message } from './message.js'
import { Messages } from './messages.js'
import { Overview } from './overview.js'
import { Publish } from './publish.js'
import { Quotas } from './quotas.js'
import { Reset } from './reset.js'
import { href, useRoute } from './route.js'
import { Schedule } from './schedule.js'
import { Schedules } from './schedules.js'
import { Tail } from './tail.js'
import { Topic, Topics } from './topics.js'

type View = (query: URLSearchParams) => JSX.Element

/** The views by route name. Those with a title are in the menu; `of` names the menu entry that a detail view belongs to. */
const VIEWS: Readonly<Record<string, { readonly view: View; readonly title?: string; readonly of?: string }>> = {
  overview: { title: 'Overview', view: () => <Overview /> },
  topics: { title: 'Topics', view: query => <Topics query={query} /> },
  groups: { title: 'Groups', view: query => <Groups query={query} /> },
  messages: { title: 'Messages', view: query => <Messages query={query} /> },
  'dead-letters': { title: 'Dead letters', view: query => <DeadLetters query={query} /> },
  delayed: { title: 'Delayed', view: query => <Delayed query={query} /> },
  schedules: { title: 'Schedules', view: query => <Schedules query={query} /> },
  quotas: { title: 'Quotas', view: query => <Quotas query={query} /> },
  brokers: { title: 'Brokers', view: () => <Brokers /> },
  topic: { of: 'topics', view: query => <Topic key={query.get('topic')} query={query} /> },
  'lite-topic': { of: 'topics', view: query => <LiteTopic query={query} /> },
  group: { of: 'groups', view: query => <Group key={query.toString()} group={query.get('group') ?? ''} /> },
  reset: { of: 'groups', view: query => <Reset key={query.toString()} group={query.get('group') ?? ''} /> },
  schedule: { of: 'schedules', view: query => <Schedule key={query.toString()} query={query} /> },
  tail: { of: 'messages', view: query => <Tail key={query.toString()} query={query} /> },
  publish: { of: 'messages', view: query => <Publish key={query.toString()} query={query} /> },
  message: { of: 'messages', view: query => <Message key={query.toString()} query={query} /> }
}

function App(): JSX.Element {
  const route = useRoute()
  const name = Object.hasOwn(VIEWS, route.view) ? route.view : 'overview'
  const { view, of = name } = VIEWS[name]!
  return (
    <>
      <header>
        <strong>RocketMQ</strong>
        <nav aria-label="Views">
          {Object.entries(VIEWS).map(
            ([key, { title }]) =>
              title !== undefined && (
                <a key={key} href={href(key)} aria-current={key === of ? 'page' : undefined}>
                  {title}
                </a>
              )
          )}
        </nav>
      </header>
      <Freshness>{view(route.query)}</Freshness>
    </>
  )
}

/**
 * Drops the second click of a double click on a button. Disabling a button during its request is not enough: the
 * request may have ended by then, and "Pause" may have become "Resume".
 */
function dropRepeatedClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target instanceof HTMLButtonElement)) return
  event.preventDefault()
  event.stopPropagation()
}

addEventListener('click', dropRepeatedClick, { capture: true })
render(<App />, document.body)
