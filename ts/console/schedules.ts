import type { Admin } from '../admin/admin.js'
import { inPart } from '../admin/requests/roster.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { InvalidArgumentError, quoted, toError } from '../errors.js'
import { pageOf } from './pages.js'
import type { Query } from './query.js'
import type { ScheduleForm, SchedulePage, ScheduleSaved } from './types.js'

/** A page of the schedules of all clusters whose name or topic matches the search. Those with a problem come first. */
export async function listSchedules(admin: Admin, query: Query, options: AdminCallOptions): Promise<SchedulePage> {
  const brokers = await Promise.all([admin.brokers.list(options), admin.brokers.absent(options)])
  const clusters = [...new Set(brokers.flat().map(({ cluster }) => cluster))]
  const search = query.optional('search')?.toLowerCase() ?? ''
  const errors: Error[] = []
  const lists = await Promise.all(
    clusters.map(async cluster => {
      try {
        return (await admin.schedules.list({ ...options, cluster })).map(each => ({ ...each, cluster }))
      } catch (error) {
        errors.push(toError(error))
        return []
      }
    })
  )
  // An empty list would claim that there are no schedules.
  if (errors.length > 0 && errors.length === clusters.length) throw errors[0]!
  const rows = lists.flat().filter(({ name, topic }) => `${name} ${topic}`.toLowerCase().includes(search))
  rows.sort((a, b) => Number(a.problem === undefined) - Number(b.problem === undefined))
  return { ...(await pageOf(rows, query, row => row)), clusters, errors: errors.map(({ message }) => message) }
}

function isChangedByForm([name, value]: [string, string]): boolean {
  return name.includes('=') || [name, value].some(each => /^\s|\s$|[\r\n]/.test(each))
}

/** A schedule as the form edits it. */
export async function showSchedule(admin: Admin, query: Query, options: AdminCallOptions): Promise<ScheduleForm> {
  const name = query.text('name')
  const schedule = await admin.schedules.get(name, { ...options, cluster: query.optional('cluster') })
  if (schedule === undefined) throw new InvalidArgumentError(`schedule ${name} does not exist`)
  const { message, ...info } = schedule
  const { body, tags, keys, priority, liteTopic, properties } = message
  const text = body.toString()
  const lines = Object.entries(properties).map(([key, value]) => `${key}=${value}`)
  // A form changes bytes that are not text, line breaks, and spaces around a property.
  const isEditable =
    body.equals(Buffer.from(text)) && !text.includes('\r') && !Object.entries(properties).some(isChangedByForm)
  return {
    ...info,
    body: text,
    tags,
    keys: keys?.toString(),
    priority,
    liteTopic,
    properties: lines.join('\n'),
    isEditable
  }
}

/**
 * Sets a schedule that sends the request's body. Properties are `name=value` in repeated `property` parameters. With
 * `isNew` it must not exist yet, and with `isEdit` it must.
 */
export async function setSchedule(admin: Admin, query: Query, body: Buffer): Promise<ScheduleSaved> {
  const [name, cluster] = [query.text('name'), query.optional('cluster')]
  const exists = (await admin.schedules.get(name, { cluster })) !== undefined
  if (query.flag('isEdit') && !exists) return { wasDeleted: true }
  if (query.flag('isNew') && exists)
    throw new InvalidArgumentError(`schedule ${name} exists already; choose another name, or edit it from the list`)
  const [topic, cron] = [query.text('topic'), query.optional('cron')]
  // A typo must not create a topic.
  await inPart(() => admin.topics.wholeRoute(topic))
  const timing =
    cron === undefined ? { everyMs: query.whole('everyMs') } : { cron, timeZone: query.optional('timeZone') }
  const message = {
    topic,
    body,
    tags: query.optional('tags'),
    keys: query.optional('keys'),
    priority: query.optional('priority') === undefined ? undefined : query.whole('priority'),
    liteTopic: query.optional('liteTopic'),
    properties: query.pairs('property')
  }
  const settings = {
    ...timing,
    message,
    waitFor: query.optional('waitFor'),
    catchUp: query.flag('all') ? ('all' as const) : ('latest' as const)
  }
  // Without a signal: closing the page must not leave only some brokers changed.
  await admin.schedules.set(name, settings, { cluster })
  return {}
}

/** Pauses, resumes or deletes a schedule. */
export async function changeSchedule(admin: Admin, query: Query): Promise<object> {
  const action = query.text('action')
  if (action !== 'pause' && action !== 'resume' && action !== 'delete')
    throw new InvalidArgumentError(`action must be pause, resume or delete, not ${quoted(action)}`)
  await admin.schedules[action](query.text('name'), { cluster: query.optional('cluster') })
  return {}
}
