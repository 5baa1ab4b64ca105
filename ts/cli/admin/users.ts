import { text } from 'node:stream/consumers'
import { Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { UserSettings } from '../../admin/cluster-state/access.js'
import type { Terminal } from '../terminal.js'
import { addHelpCommand } from '../help.js'
import { tableOr } from '../table.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions, BrokerFlags } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  changeCommand,
  confirm,
  onBrokers,
  show,
  withAdmin,
  yesOption
} from './command.js'
import { whereOf } from './topics.js'

interface Options extends AdminCommandOptions, BrokerFlags {
  readonly passwordStdin?: true
  readonly generatePassword?: true
  readonly super?: boolean
  readonly enabled?: boolean
}

const PASSWORD_BYTES = 24

/** `rocketmq-native users` */
export function usersCommand(terminal: Terminal): Command {
  const users = new Command('users')
    .summary('list, create, change and delete users')
    .description('Manages the users of brokers with ACL 2.0, on masters and slaves.')
  addDefaultCommand(
    users,
    onBrokers(adminCommand('ls', 'list users')).action((options: Options) => list(terminal, options))
  )
  users.addCommand(
    withSettings(changeCommand('create', 'create a user')).action((username: string, options: Options) =>
      create(terminal, username, options)
    )
  )
  users.addCommand(
    withSettings(changeCommand('update', 'change the given settings of a user')).action(
      (username: string, options: Options) => update(terminal, username, options)
    )
  )
  users.addCommand(
    onBrokers(changeCommand('delete', 'delete a user and its policies'))
      .argument('<user>')
      .addOption(yesOption())
      .action((username: string, options: Options) => remove(terminal, username, options))
  )
  addHelpCommand(users)
  return users
}

function withSettings(command: Command): Command {
  return onBrokers(command)
    .argument('<user>', 'user name, which is also the access key')
    .option('--password-stdin', 'read its password from standard input')
    .addOption(new Option('--generate-password', 'set a random password, and print it').conflicts('passwordStdin'))
    .option('--super', 'grant every permission')
    .option('--no-super', 'limit the user to its policies')
    .option('--enabled', 'enable the user')
    .option('--no-enabled', 'disable the user')
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(
      terminal,
      options,
      () => admin.access.users(whereOf(options)),
      (users, width) => {
        const rows = users.map(user => [user.username, user.userType, user.userStatus === 'disable' ? 'no' : 'yes'])
        return tableOr('no users', ['USER', 'TYPE', 'ENABLED'], rows, width)
      }
    )
  )
}

async function create(terminal: Terminal, username: string, options: Options): Promise<void> {
  const { password, ...settings } = await settingsOf(terminal, options)
  if (password === undefined) throw new Error('a user needs a password: pass --password-stdin or --generate-password')
  warnOfOutdated(
    terminal,
    await withAdmin(terminal, options, admin =>
      admin.access.createUser(username, { ...settings, password }, whereOf(options))
    )
  )
  terminal.printError(`user ${username} was created`)
}

async function update(terminal: Terminal, username: string, options: Options): Promise<void> {
  const settings = await settingsOf(terminal, options)
  if (Object.keys(settings).length === 0) throw new Error('no settings were given; --help lists them')
  warnOfOutdated(
    terminal,
    await withAdmin(terminal, options, admin => admin.access.updateUser(username, settings, whereOf(options)))
  )
  terminal.printError(`user ${username} was changed`)
}

async function remove(terminal: Terminal, username: string, options: Options): Promise<void> {
  await confirm(terminal, `Delete user ${username} and its policies?`, options)
  await withAdmin(terminal, options, async admin => {
    // Brokers report success for a misspelt name, and the real user would keep its access.
    const { readEachState } = await import('../../admin/cluster-state/state-changes.js')
    const { found, isComplete } = await readEachState(admin.requests, whereOf(options), one =>
      admin.access.users({ ...one, filter: username })
    )
    if (isComplete && !found.some(user => user.username === username))
      throw new Error(`user ${username} does not exist`)
    warnOfOutdated(terminal, await admin.access.deleteUser(username, whereOf(options)))
  })
  terminal.printError(`user ${username} was deleted`)
}

/** Brokers filter by a part of the name, so the exact match is made here. */
export async function hasUser(admin: Admin, username: string, flags: BrokerFlags): Promise<boolean> {
  const users = await admin.access.users({ ...whereOf(flags), filter: username })
  return users.some(user => user.username === username)
}

async function settingsOf(terminal: Terminal, options: Options): Promise<UserSettings> {
  const password = await passwordOf(terminal, options)
  return {
    ...(password !== undefined && { password }),
    ...(options.super !== undefined && { userType: options.super ? 'Super' : 'Normal' }),
    ...(options.enabled !== undefined && { userStatus: options.enabled ? 'enable' : 'disable' })
  }
}

async function passwordOf(
  terminal: Terminal,
  { generatePassword, passwordStdin }: Options
): Promise<string | undefined> {
  if (generatePassword) {
    const { randomBytes } = await import('node:crypto')
    const generated = randomBytes(PASSWORD_BYTES).toString('hex')
    // Printed before the request, so that it is not lost if only some brokers accept it.
    terminal.print(generated)
    return generated
  }
  if (!passwordStdin) return undefined
  if (terminal.stdin.isTTY)
    throw new Error('--password-stdin reads a pipe or a file; a terminal would show the password')
  const password = (await text(terminal.stdin)).replace(/\r?\n$/, '')
  if (!/^.+$/.test(password)) throw new Error('standard input must be one line with the password')
  return password
}
