import { dirname } from 'node:path'
import type { Command } from 'commander'
import type { AnyKind, AppliedChange, ChangedSetting } from '../../admin/declaration/types.js'
import { counted } from '../../format.js'
import { print, printError } from '../terminal.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, done, toJson, withAdmin } from './command.js'

interface Options extends AdminCommandOptions {
  readonly cluster?: string
  readonly dryRun?: true
  readonly check?: true
  readonly allowDeletions?: true
}

const EXAMPLE = `
What the file does not name stays as it is. An entry with "absent: true" is
deleted. "rocketmq-native describe" prints what exists in this form:

  topics:
    Orders: { queues: 8, retentionMs: 604800000 }
  groups:
    billing: { retryMaxTimes: 5 }
  users:
    shop:
      password: { env: SHOP_PASSWORD }
      policies: [{ resource: Topic:Orders, actions: [Pub] }]`

/** `rocketmq-native apply` */
export function applyCommand(): Command {
  return inCluster(adminCommand('apply', 'create and change what a file declares'))
    .description(
      'Brings topics, groups, users, quotas, schedules and settings to what a file declares. It is safe to repeat.'
    )
    .argument('<file>', 'YAML or JSON; - is standard input')
    .option('--dry-run', 'show the changes without making them')
    .option('--check', 'as --dry-run, and exit with 1 if anything differs')
    .option('--allow-deletions', 'also delete, and drop stored messages')
    .addHelpText('after', EXAMPLE)
    .action(apply)
}

/** `rocketmq-native describe` */
export function describeCommand(): Command {
  return inCluster(adminCommand('describe', 'print what exists, as a file for apply'))
    .description(
      'Prints the topics, groups, users, quotas, schedules and settings as YAML for apply, without passwords.'
    )
    .action(describe)
}

function inCluster(command: Command): Command {
  return command.option('-c, --cluster <name>', 'cluster name; needed if there are several')
}

const onWarning = (warning: string): void => printError(`warning: ${warning}`)

async function apply(file: string, options: Options): Promise<void> {
  const { DeclarationFile } = await import('./declaration-file.js')
  const { cluster, check, allowDeletions, json } = options
  const dryRun = options.dryRun ?? check
  const onChange = (change: AppliedChange<AnyKind>): void => {
    for (const line of json ? [toJson(change)] : linesOf(change)) print(line)
    warnOfOutdated({ outdatedBrokers: change.outdatedBrokers ?? [] })
  }
  const settings = { cluster, dryRun, allowDeletions, directory: dirname(file), onChange, onWarning }
  const declared = await DeclarationFile.read(file)
  const changes = await declared.use(declaration => withAdmin(options, admin => admin.apply(declaration, settings)))
  if (dryRun) changes.forEach(onChange)
  if (check && changes.length > 0) process.exitCode = 1
  const count = counted(changes.length, 'change')
  if (changes.length === 0) done('nothing to change')
  else if (!dryRun) done(`made ${count}`)
  else {
    const needsFlag = !allowDeletions && changes.some(({ loss }) => loss !== undefined)
    done(`would make ${count}${needsFlag ? ', which needs --allow-deletions' : ''}; nothing was changed`)
  }
}

function linesOf({ action, kind, name, settings, brokers, loss, widens }: AppliedChange<AnyKind>): string[] {
  return [
    `${action} ${kind} ${kind === 'quota' ? 'of ' : ''}${name}${brokers === undefined ? '' : ` on ${brokers.join(', ')}`}`,
    ...settings.map(setting => `  ${settingText(setting, action === 'create' && kind !== 'setting')}`),
    ...(widens === undefined ? [] : [`  + widens access: ${widens}`]),
    ...(loss === undefined ? [] : [`  ! ${loss}`])
  ]
}

function settingText({ name, from, to }: ChangedSetting, isNew: boolean): string {
  if (name === 'password') return 'password: a new one'
  return `${name}: ${isNew ? '' : `${valueText(from)} -> `}${valueText(to)}`
}

function valueText(value: unknown): string {
  if (value === undefined || (Array.isArray(value) && value.length === 0)) return 'none'
  if (Array.isArray(value)) return value.join(', ')
  return typeof value === 'string' ? value : JSON.stringify(value)
}

async function describe(options: Options): Promise<void> {
  const declaration = await withAdmin(options, admin => admin.describe({ cluster: options.cluster, onWarning }))
  if (options.json) return print(toJson(declaration))
  const { yamlLines } = await import('./declaration-file.js')
  for (const line of yamlLines(declaration)) print(line)
}
