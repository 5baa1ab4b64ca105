/** The section `schedules`. */
import { isUtf8 } from 'node:buffer'
import { checkSendTopic } from '../../client/validators.js'
import { Message } from '../../message/message.js'
import { orIfUnsupported } from '../requests/requests.js'
import { type ScheduleSettings, encodeSettings } from '../schedules/schedule-settings.js'
import { type Path, checkAt, mistake } from './paths.js'
import { type Entry, type Step, type Survey, differences, mapInTurns, withoutDefaults } from './section.js'
import { type Fields, checkChoice, checkType, entriesAt, fieldsAt, isAbsent } from './shape.js'
import type { Declared, ScheduleDeclaration } from './types.js'

const FIELDS = {
  cron: 'text',
  timeZone: 'text',
  everyMs: 'number',
  catchUp: 'text',
  waitFor: 'text',
  paused: 'boolean',
  message: 'any'
} as const
const MESSAGE_FIELDS = {
  topic: 'text',
  body: 'text',
  bodyBase64: 'text',
  tags: 'text',
  keys: 'any',
  properties: 'any',
  priority: 'number',
  liteTopic: 'text'
} as const

/** @throws InvalidArgumentError */
export function scheduleEntry(path: Path, name: string, given: unknown): Entry {
  if (!/^[\w.:-]{1,127}$/.test(name)) throw mistake(path, 'its name must be 1 to 127 letters, digits, -, _, . or :')
  if (isAbsent(path, given)) return { path, isAbsent: true, plan: survey => planDeletion(survey, name) }
  const { paused, message, ...timing } = fieldsAt(path, given, FIELDS, ['message'])
  checkChoice([...path, 'catchUp'], timing['catchUp'], ['latest', 'all'])
  const settings = { ...timing, message: readMessage([...path, 'message'], message) } as ScheduleSettings
  checkAt(path, () => encodeSettings(settings))

  const plan = async (survey: Survey): Promise<Step[]> => {
    const [{ schedules }, { where }] = [survey.admin, survey]
    const present = await schedules.get(name, where)
    const redefined = differences(present ? comparable(present) : {}, comparable(settings))
    if (redefined.length > 0) await survey.requireTopic([...path, 'message', 'topic'], settings.message.topic)
    const pausing = differences({ paused: present?.paused ?? false }, paused === undefined ? {} : { paused })
    const run = async (): Promise<void> => {
      if (redefined.length > 0) await schedules.set(name, settings, where)
      if (pausing.length > 0) await (paused === true ? schedules.pause(name, where) : schedules.resume(name, where))
    }
    const change = {
      action: present ? 'update' : 'create',
      kind: 'schedule',
      name,
      settings: [...redefined, ...pausing]
    } as const
    return change.settings.length === 0 ? [] : [{ change, run }]
  }
  return { path, isAbsent: false, plan }
}

function readMessage(path: Path, given: unknown): ScheduleSettings['message'] {
  const { body, bodyBase64, properties, ...others } = fieldsAt(path, given, MESSAGE_FIELDS, ['topic'])
  if ((body === undefined) === (bodyBase64 === undefined)) throw mistake(path, 'it needs either body or bodyBase64')
  const decoded = typeof bodyBase64 === 'string' ? Buffer.from(bodyBase64, 'base64') : undefined
  if (decoded !== undefined && decoded.toString('base64') !== String(bodyBase64).replaceAll(/\s/g, ''))
    throw mistake([...path, 'bodyBase64'], 'it is not base64')
  const { topic, keys } = others
  checkAt([...path, 'topic'], () => checkSendTopic(topic as string))
  if (keys !== undefined) checkType([...path, 'keys'], keys, Array.isArray(keys) ? 'texts' : 'text')
  const entries = entriesAt([...path, 'properties'], properties)
  for (const [key, value] of entries) checkType([...path, 'properties', key], value, 'text')
  return { ...others, body: decoded ?? body, properties: Object.fromEntries(entries) } as ScheduleSettings['message']
}

type Definition = Pick<ScheduleSettings, 'message' | 'catchUp' | 'waitFor'> & {
  readonly cron?: string | undefined
  readonly timeZone?: string | undefined
  readonly everyMs?: number | undefined
}

/** Equal for definitions that mean the same. It has every field, so that an omitted one is compared too. */
function comparable({ cron, timeZone, everyMs, catchUp, waitFor, message }: Definition): Fields {
  const fields = Object.entries(messageFields(message)).map(([name, value]) => [`message.${name}`, value])
  return {
    cron,
    timeZone: timeZone === 'UTC' ? undefined : timeZone,
    everyMs,
    catchUp: catchUp === 'latest' ? undefined : catchUp,
    waitFor,
    ...(Object.fromEntries(fields) as Fields)
  }
}

function messageFields({ priority, ...init }: ScheduleSettings['message']): Fields {
  const { topic, body, tags, keys, liteTopic } = new Message(init)
  const properties = Object.entries(init.properties ?? {})
  return {
    topic,
    body: isUtf8(body) ? body.toString() : undefined,
    bodyBase64: isUtf8(body) ? undefined : body.toString('base64'),
    tags: tags || undefined,
    keys: keys || undefined,
    priority,
    liteTopic,
    properties: properties.length > 0 ? Object.fromEntries(properties) : undefined
  }
}

async function planDeletion({ admin: { schedules }, where }: Survey, name: string): Promise<Step[]> {
  if ((await schedules.get(name, where)) === undefined) return []
  const change = { action: 'delete', kind: 'schedule', name, settings: [], loss: 'it no longer fires' } as const
  return [{ change, run: () => schedules.delete(name, where) }]
}

export async function describeSchedules({ admin, where }: Survey): Promise<Declared<ScheduleDeclaration>> {
  const listed = await orIfUnsupported(admin.schedules.list(where), async () => [])
  const found = await mapInTurns(listed, ({ name }) => admin.schedules.get(name, where))
  return Object.fromEntries(
    found
      .filter(schedule => schedule !== undefined)
      .map(({ name, cron, timeZone, everyMs, catchUp, waitFor, paused, message }) => {
        const fields = {
          cron,
          timeZone,
          everyMs,
          catchUp,
          waitFor,
          paused,
          message: withoutDefaults(messageFields(message), {})
        }
        return [
          name,
          withoutDefaults(fields, { timeZone: 'UTC', catchUp: 'latest', paused: false }) as ScheduleDeclaration
        ]
      })
  )
}
