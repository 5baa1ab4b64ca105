import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { listBrokers, showFailover } from './brokers.js'
import { listDeadLetters, replay, showDeadLetters } from './dead-letters.js'
import { cancelDelayed, listDelayed } from './delayed.js'
import { giveUp, listGroups, showGroup } from './groups.js'
import { listLiteMessages, listLiteTopics, tailLiteTopic } from './lite-topics.js'
import { listMessages, showMessage, messageStatus } from './messages.js'
import type { Monitor } from './monitor.js'
import { previewReset, reset } from './offsets.js'
import { showOverview } from './overview.js'
import { publish } from './publish.js'
import type { Query } from './query.js'
import { listQuotas } from './quotas.js'
import { changeSchedule, listSchedules, setSchedule, showSchedule } from './schedules.js'
import { search } from './search.js'
import { tail } from './tail.js'
import { listTopics, showTopic } from './topics.js'

/** Handles a GET request, and returns its JSON response. */
type Read = (query: Query, options: AdminCallOptions) => Promise<object>

/** Handles a POST request. Each progress report, and then the result, is a line of the response. */
type Write = (
  query: Query,
  options: AdminCallOptions,
  report: (progress: unknown) => void,
  body: Buffer
) => Promise<unknown>

/** The routes of the console, by path. */
export interface Api {
  readonly reads: ReadonlyMap<string, Read>
  readonly writes: ReadonlyMap<string, Write>
}

export function apiOf(admin: Admin, monitor: Monitor): Api {
  return {
    reads: new Map<string, Read>([
      ['/api/overview', async () => showOverview(monitor)],
      ['/api/brokers', (_query, options) => listBrokers(admin, options)],
      ['/api/failover', (_query, options) => showFailover(admin, options)],
      ['/api/topics', (query, options) => listTopics(admin, query, options)],
      ['/api/topic', (query, options) => showTopic(admin, query, options)],
      ['/api/lite-topics', (query, options) => listLiteTopics(admin, query, options)],
      ['/api/lite-topics/messages', (query, options) => listLiteMessages(admin, query, options)],
      ['/api/lite-topics/tail', (query, options) => tailLiteTopic(admin, query, options)],
      ['/api/groups', (query, options) => listGroups(admin, monitor, query, options)],
      ['/api/group', (query, options) => showGroup(admin, monitor, query, options)],
      ['/api/messages', (query, options) => listMessages(admin, query, options)],
      ['/api/messages/tail', (query, options) => tail(admin, query, options)],
      ['/api/messages/search', (query, options) => search(admin, query, options)],
      ['/api/message', (query, options) => showMessage(admin, query, options)],
      ['/api/message/groups', async (query, options) => ({ groups: await messageStatus(admin, query, options) })],
      ['/api/dead-letters', (query, options) => listDeadLetters(admin, query, options)],
      ['/api/dead-letters/group', (query, options) => showDeadLetters(admin, query, options)],
      ['/api/offsets/preview', (query, options) => previewReset(admin, query, options)],
      ['/api/schedules', (query, options) => listSchedules(admin, query, options)],
      ['/api/schedule', (query, options) => showSchedule(admin, query, options)],
      ['/api/quotas', (query, options) => listQuotas(admin, query, options)],
      ['/api/delayed', (query, options) => listDelayed(admin, query, options)]
    ]),
    writes: new Map<string, Write>([
      ['/api/dead-letters/replay', (query, options, report) => replay(admin, query, options, report)],
      ['/api/messages/publish', (query, options, _report, body) => publish(admin, query, body, options)],
      ['/api/delayed/cancel', (query, options) => cancelDelayed(admin, query, options)],
      ['/api/schedules/set', (query, _options, _report, body) => setSchedule(admin, query, body)],
      ['/api/schedules/change', query => changeSchedule(admin, query)],
      ['/api/group/give-up', (query, options) => giveUp(admin, query, options)],
      ['/api/offsets/reset', (query, options) => reset(admin, query, options)]
    ])
  }
}
