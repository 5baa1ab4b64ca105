import { dirname } from 'node:path'
import type { Command } from 'commander'
import type { AnyKind, AppliedChange, ChangedSetting } from '../../admin/declaration/types.js'
import { counted } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, toJson, withAdmin } from './command.js'

interface Options extends AdminCommandOptions {
  readonly cluster?: string
  readonly dryRun?: true
  readonly check?: true
  readonly allowDeletions?: true
  readonly force?: true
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
export function applyCommand(terminal: Terminal): Command {
  return inCluster(adminCommand('apply', 'create and change what a file declares'))
    .description(
      'Brings topics, groups, users, quotas, schedules and settings to what a file declares. It is safe to repeat.'
    )
    .argument('<file>', 'YAML or JSON; - is standard input')
    .option('--dry-run', 'show the changes without making them')
    .option('--check', 'as --dry-run, and exit with 1 if anything differs')
    .option('--allow-deletions', 'also delete, and drop stored messages')
    .option('--force', 'change queues even while an orderly group is behind')
    .addHelpText('after', EXAMPLE)
    .action((file: string, options: Options) => apply(terminal, file, options))
}

/** `rocketmq-native describe` */
export function describeCommand(terminal: Terminal): Command {
  return inCluster(adminCommand('describe', 'print what exists, as a file for apply'))
    .description(
      'Prints the topics, groups, users, quotas, schedules and settings as YAML for apply, without passwords.'
    )
    .action((options: Options) => describe(terminal, options))
}

function inCluster(command: Command): Command {
  return command.option('-c, --cluster <name>', 'cluster name; needed if there are several')
}

function warningPrinter(terminal: Terminal): (warning: string) => void {
  return warning => terminal.printError(`warning: ${warning}`)
}

async function apply(terminal: Terminal, file: string, options: Options): Promise<void> {
  const { DeclarationFile } = await import('./declaration-file.js')
  const { SECRETS_ENV } = await import('../../admin/declaration/secrets.js')
  const { cluster, check, allowDeletions, force, json } = options
  const dryRun = options.dryRun ?? check
  const onChange = (change: AppliedChange<AnyKind>): void => {
    for (const line of json ? [toJson(change)] : linesOf(change)) terminal.print(line)
    warnOfOutdated(terminal, { outdatedBrokers: change.outdatedBrokers ?? [] })
  }
  const settings = {
    cluster,
    dryRun,
    allowDeletions,
    force,
    directory: dirname(file),
    onChange,
    onWarning: warningPrinter(terminal),
    [SECRETS_ENV]: terminal.env
  }
  const declared = await DeclarationFile.read(file, terminal)
  const changes = await declared.use(declaration =>
    withAdmin(terminal, options, admin => admin.apply(declaration, settings))
  )
  if (dryRun) changes.forEach(onChange)
  if (check && changes.length > 0) terminal.exitCode = 1
  const count = counted(changes.length, 'change')
  if (changes.length === 0) terminal.printError('nothing to change')
  else if (!dryRun) terminal.printError(`made ${count}`)
  else {
    const needsFlag = !allowDeletions && changes.some(({ loss }) => loss !== undefined)
    terminal.printError(`would make ${count}${needsFlag ? ', which needs --allow-deletions' : ''}; nothing was changed`)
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

async function describe(terminal: Terminal, options: Options): Promise<void> {
  const declaration = await withAdmin(terminal, options, admin =>
    admin.describe({ cluster: options.cluster, onWarning: warningPrinter(terminal) })
  )
  if (options.json) return terminal.print(toJson(declaration))
  const { yamlLines } = await import('./declaration-file.js')
  for (const line of yamlLines(declaration)) terminal.print(line)
}
