/** The section `settings`. */
import { suggestion } from '../../options.js'
import type { SettingSource } from '../servers/brokers.js'
import { type Path, mistake } from './paths.js'
import type { Entry, Step, Survey } from './section.js'
import type { SettingDeclarations } from './types.js'

/** A lower value of these deletes messages, and so may a broker's own. */
const RETENTION = new Set(['fileReservedTime', 'commitLogMaxBytes'])
const PLAIN_VALUE = /^(?:0|[1-9]\d*|true|false)$/

/** @throws InvalidArgumentError */
export function settingEntry(path: Path, name: string, given: unknown): Entry {
  if (given !== null && !['string', 'number', 'boolean'].includes(typeof given))
    throw mistake(path, 'it must be a single value, or null to let each broker use its own')
  const to = given === null ? undefined : String(given)

  const plan = async (survey: Survey): Promise<Step[]> => {
    const configs = await configsOf(survey)
    const ofCluster = await settingsOf(survey)
    const known = Object.keys(ofCluster ?? configs[0]!)
    if (!known.includes(name) && name in configs[0]!)
      throw mistake(path, 'it cannot change while a broker runs; write it into the broker.conf of each node')
    if (!known.includes(name)) throw mistake(path, `there is no such setting${suggestion(name, known)}`)
    const effective = configs.map(config => config[name])
    const present = ofCluster?.[name] ?? undefined
    // Apache's brokers have only their own settings.
    const isSet = ofCluster === undefined ? to === undefined || effective.every(it => it === to) : present === to
    const overridden = to === undefined ? -1 : await overriddenAt(survey, name, to)
    if (isSet && overridden < 0) return []
    const action = to === undefined ? 'delete' : present === undefined ? 'create' : 'update'
    const settings = [{ name: 'value', from: effective[Math.max(overridden, 0)], to }]
    const loss = lossOf(name, effective, to)
    const run = (): Promise<unknown> => survey.admin.cluster.updateSettings({ [name]: to ?? null }, survey.where)
    return [{ change: { action, kind: 'setting', name, settings, ...(loss !== undefined && { loss }) }, run }]
  }
  return { path, isAbsent: false, plan }
}

/** The index of a master that has got another value since the cluster's was set, or -1. */
async function overriddenAt(survey: Survey, name: string, to: string): Promise<number> {
  const values = (await configsOf(survey)).map(config => config[name]?.replace(/^0+(?=\d)/, ''))
  // A value for the replicas of one broker has the source `cluster` too. Brokers may spell other values differently.
  const expected = PLAIN_VALUE.test(to) ? to : values[0]
  return (await sourcesOf(survey)).findIndex((it, at) => it && (it[name] !== 'cluster' || values[at] !== expected))
}

function lossOf(name: string, effective: readonly (string | undefined)[], to: string | undefined): string | undefined {
  if (!RETENTION.has(name)) return undefined
  if (to === undefined) return "the brokers' own values may keep fewer messages"
  return effective.some(value => Number(to) < Number(value ?? Infinity))
    ? 'the brokers delete older messages'
    : undefined
}

function settingsOf(survey: Survey): Promise<Readonly<Record<string, string | null>> | undefined> {
  return survey.list('settings', () => survey.admin.cluster.settings(survey.where))
}

/** A value that was set on a broker afterwards, or in its `broker.conf`, overrides the cluster's. */
function sourcesOf(survey: Survey): Promise<(Readonly<Record<string, SettingSource>> | undefined)[]> {
  const { brokers } = survey.admin
  return survey.list('sources', async () =>
    Promise.all((await survey.brokers()).map(({ address }) => brokers.configSources(address, survey.where)))
  )
}

function configsOf(survey: Survey): Promise<Readonly<Record<string, string>>[]> {
  return survey.list('configs', async () =>
    Promise.all((await survey.brokers()).map(({ address }) => survey.admin.brokers.config(address, survey.where)))
  )
}

/** Only those that were set for the whole cluster. */
export async function describeSettings(survey: Survey): Promise<SettingDeclarations> {
  return Object.fromEntries(Object.entries((await settingsOf(survey)) ?? {}).filter(([, value]) => value !== null))
}
