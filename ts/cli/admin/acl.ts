import { Command, InvalidArgumentError } from 'commander'
import type { AccessRules } from '../../admin/cluster-state/access.js'
import type { Admin } from '../../admin/admin.js'
import type { BrokerChoice } from '../../admin/requests/requests.js'
import { addHelpCommand } from '../help.js'
import { tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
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
  withRunningBrokers,
  yesOption
} from './command.js'
import { whereOf } from './topics.js'
import { hasUser } from './users.js'

interface Options extends AdminCommandOptions, BrokerFlags {
  readonly actions: string[]
  readonly from?: string[]
  readonly deny?: true
}

const ACTIONS = ['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List', 'All']
const RESOURCES = 'Topic:name, Group:name, Cluster:name or *; a name may end in *'

const EXAMPLES = `
It replaces the policies that the user has for these resources.

Examples:
  rocketmq-native acl grant shop Topic:Orders -a Pub
  rocketmq-native acl grant billing Topic:Orders Group:billing -a Sub,Get`

/** `rocketmq-native acl` */
export function aclCommand(terminal: Terminal): Command {
  const acl = new Command('acl')
    .summary('list, grant and revoke permissions')
    .description('Manages the policies of brokers with ACL 2.0, on masters and slaves.')
  addDefaultCommand(
    acl,
    onBrokers(adminCommand('ls', 'list policies'))
      .argument('[user]', 'only the policies of this user')
      .action((user: string | undefined, options: Options) => list(terminal, user, options))
  )
  acl.addCommand(
    onBrokers(changeCommand('grant', 'set what a user may do with resources'))
      .argument('<user>')
      .argument('<resource...>', RESOURCES, addResource)
      .requiredOption('-a, --actions <list>', `separated by commas: ${ACTIONS.join(', ')}`, parseActions)
      .option('--from <list>', 'only from these addresses: 10.0.0.7,192.168.0.0/24', text => text.split(','))
      .option('--deny', 'forbid the actions instead')
      .addHelpText('after', EXAMPLES)
      .action((user: string, resources: string[], options: Options) => grant(terminal, user, resources, options))
  )
  acl.addCommand(
    onBrokers(changeCommand('revoke', 'remove policies of a user'))
      .argument('<user>')
      .argument('[resource...]', 'as acl ls prints them (default: all)', addResource)
      .addOption(yesOption())
      .action((user: string, resources: string[], options: Options) => revoke(terminal, user, resources, options))
  )
  addHelpCommand(acl)
  return acl
}

function addResource(text: string, earlier: string[] = []): string[] {
  if (/^(?:\*|(?:Topic|Group|Cluster):(?:\*|[^\s*,]+\*?))$/.test(text)) return [...earlier, text]
  throw new InvalidArgumentError(`It must be ${RESOURCES}.`)
}

function parseActions(text: string): string[] {
  return text.split(',').map(given => {
    const action = ACTIONS.find(each => each.toLowerCase() === given.trim().toLowerCase())
    if (action === undefined) throw new InvalidArgumentError(`The actions are ${ACTIONS.join(', ')}.`)
    return action
  })
}

/** Brokers filter by a part of the name, so the exact match is made here. */
async function rulesOf(admin: Admin, user: string | undefined, where: BrokerChoice): Promise<AccessRules[]> {
  const rules = await admin.access.rules(where)
  return rules.filter(({ subject }) => user === undefined || subject === `User:${user}`)
}

async function list(terminal: Terminal, user: string | undefined, options: Options): Promise<void> {
  await withRunningBrokers(terminal, options, async admin => {
    const rules = await rulesOf(admin, user, whereOf(options))
    await show(terminal, options, async () => rules, policyLines)
    // It only explains an empty list, and needs a further permission.
    if (user !== undefined && rules.length === 0 && !(await hasUser(admin, user, options).catch(() => true)))
      terminal.printError(`warning: user ${user} does not exist`)
  })
}

function policyLines(rules: readonly AccessRules[], width: number): string[] {
  const rows = rules.flatMap(({ subject, policies }) =>
    policies.map(({ resource, actions, decision, sourceIps = [] }) => [
      subject.replace(/^User:/, ''),
      resource,
      actions.join(','),
      decision,
      sourceIps.join(',') || 'anywhere'
    ])
  )
  return tableOr('no policies', ['USER', 'RESOURCE', 'ACTIONS', 'DECISION', 'FROM'], rows, width)
}

async function grant(terminal: Terminal, user: string, resources: string[], options: Options): Promise<void> {
  const { actions, from: sourceIps = [], deny } = options
  const policies = resources.map(
    resource => ({ resource, actions, sourceIps, decision: deny ? 'Deny' : 'Allow' }) as const
  )
  warnOfOutdated(
    terminal,
    await withAdmin(terminal, options, admin => admin.access.allow(`User:${user}`, policies, whereOf(options)))
  )
  terminal.printError(`user ${user} is ${deny ? 'denied' : 'allowed'} ${actions.join(', ')} on ${resources.join(', ')}`)
}

async function revoke(terminal: Terminal, user: string, resources: string[] = [], options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    // Brokers report success for a misspelt name, and the real policy would stay.
    const { readEachState } = await import('../../admin/cluster-state/state-changes.js')
    const { found, isComplete } = await readEachState(admin.requests, whereOf(options), one =>
      rulesOf(admin, user, one)
    )
    const present = [...new Set(found.flatMap(({ policies }) => policies.map(each => each.resource)))]
    if (isComplete && present.length === 0) throw new Error(`user ${user} has no policies`)
    const unknown = resources.find(resource => !present.includes(resource))
    if (isComplete && unknown !== undefined)
      throw new Error(`user ${user} has no policy for ${unknown}, only for ${present.join(', ')}`)
    if (resources.length === 0) {
      await confirm(terminal, `Remove all policies of user ${user}?`, options)
      warnOfOutdated(terminal, await admin.access.revoke(`User:${user}`, whereOf(options)))
    }
    // A broker that is down fails each of them, and must not keep the later ones from the other brokers.
    const failures: unknown[] = []
    for (const resource of resources) {
      await admin.access.revoke(`User:${user}`, { ...whereOf(options), resource }).then(
        change => warnOfOutdated(terminal, change),
        (error: unknown) => failures.push(error)
      )
    }
    if (failures.length > 0) throw failures[0]
  })
  terminal.printError(`the policies of user ${user} for ${resources.join(', ') || 'all resources'} were removed`)
}
