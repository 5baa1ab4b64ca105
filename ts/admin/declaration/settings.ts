/** The section `settings`. */
import { suggestion } from '../../options.js'
import { type Path, mistake } from './paths.js'
import type { Entry, Step, Survey } from './section.js'
import type { SettingDeclarations } from './types.js'

/** A lower value of these deletes messages, and so may a broker's own. */
const RETENTION = ['fileReservedTime', 'commitLogMaxBytes']

/** @throws InvalidArgumentError */
export function settingEntry(path: Path, name: string, given: unknown): Entry {
  if (given !== null && !['string', 'number', 'boolean'].includes(typeof given))
    throw mistake(path, 'it must be a single value, or null to let each broker use its own')
  const to = given === null ? undefined : String(given)

  const plan = async (survey: Survey): Promise<Step[]> => {
    const configs = await configsOf(survey)
    const unknown = configs.find(config => config[name] === undefined)
    if (unknown !== undefined) throw mistake(path, `there is no such setting${suggestion(name, Object.keys(unknown))}`)
    const ofCluster = await settingsOf(survey)
    const effective = configs.map(config => config[name]!)
    // Apache's brokers have only their own settings.
    const isSet = ofCluster === undefined ? effective.every(value => value === to) : ofCluster[name] === to
    if (isSet || (ofCluster === undefined && to === undefined)) return []
    const action = to === undefined ? 'delete' : ofCluster?.[name] === undefined ? 'create' : 'update'
    const settings = [{ name: 'value', from: ofCluster?.[name] ?? effective[0], to }]
    const loss = lossOf(name, effective, to)
    const run = (): Promise<unknown> => survey.admin.cluster.updateSettings({ [name]: to ?? null }, survey.where)
    return [{ change: { action, kind: 'setting', name, settings, ...(loss !== undefined && { loss }) }, run }]
  }
  return { path, isAbsent: false, plan }
}

function lossOf(name: string, effective: readonly string[], to: string | undefined): string | undefined {
  if (!RETENTION.includes(name)) return undefined
  if (to === undefined) return "the brokers' own values may keep fewer messages"
  // A size of 0 is no limit.
  const limitOf = (value: string): number => (name === 'commitLogMaxBytes' && !(Number(value) > 0) ? Infinity : +value)
  return effective.some(value => limitOf(to) < limitOf(value)) ? 'the brokers delete older messages' : undefined
}

function settingsOf(survey: Survey): Promise<Readonly<Record<string, string>> | undefined> {
  return survey.list('settings', () => survey.admin.cluster.settings(survey.where))
}

function configsOf(survey: Survey): Promise<Readonly<Record<string, string>>[]> {
  return survey.list('configs', async () =>
    Promise.all((await survey.brokers()).map(({ address }) => survey.admin.brokers.config(address, survey.where)))
  )
}

/** Only those that were set for the whole cluster. */
export async function describeSettings(survey: Survey): Promise<SettingDeclarations> {
  return (await settingsOf(survey)) ?? {}
}
