/** `messages blocking` and `messages give-up`: the messages at which an orderly group is stuck. */
import type { Command } from 'commander'
import { failureText } from '../../admin/dead-letters/failure-reasons.js'
import type { BlockingMessages } from '../../admin/groups/blocking.js'
import type { GiveUpOutcome } from '../../client/blocking.js'
import { asArgument, grouped } from '../../format.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import { adminCommand, confirm, show, watchOption, withAdmin, yesOption } from './command.js'
import type { MessageFlags } from './named-message.js'
import { namedMessage, namingMessage } from './named-message.js'

interface Options extends AdminCommandOptions {
  readonly group: string
}

const NOTES = `
A member that retries the message makes one last attempt. Then its queue or key
goes on, and no other message is skipped. Consumers of Apache's client or of a
release up to 0.9.0 have to be stopped first.

Example:
  rocketmq-native messages give-up -g billing -t Orders --queue broker-a:3 --offset 17`

export function blockingCommand(terminal: Terminal): Command {
  return adminCommand('blocking', 'list the failed messages at which an orderly group is stuck')
    .requiredOption('-g, --group <group>', 'consumer group')
    .addOption(watchOption())
    .action((options: Options) => list(terminal, options))
}

export function giveUpCommand(terminal: Terminal): Command {
  return namingMessage(adminCommand('give-up', 'make a dead letter of a message that blocks an orderly group'))
    .requiredOption('-g, --group <group>', 'consumer group')
    .addOption(yesOption())
    .addHelpText('after', NOTES)
    .action((id: string | undefined, options: Options & MessageFlags) => giveUp(terminal, id, options))
}

function list(terminal: Terminal, options: Options): Promise<void> {
  return withAdmin(terminal, options, admin => {
    const load = async (report: ReportGap): Promise<BlockingMessages> => {
      const found = await admin.groups.blocking(options.group)
      const unlisted = found.total - found.messages.length
      if (unlisted > 0) report(`${grouped(unlisted)} more are not listed`)
      for (const cause of found.unknown) report(`there may be more: ${cause}`)
      return found
    }
    return show(terminal, options, load, blockingLines)
  })
}

function blockingLines({ messages }: BlockingMessages, width: number): string[] {
  if (messages.length === 0) return ['no blocking message is reported']
  const rows = messages.map(({ queue, offset, keys = '-', attempts, failure }) => [
    queue.topic,
    `${queue.brokerName}:${queue.queueId}`,
    offset.toString(),
    keys,
    grouped(attempts),
    failure === undefined ? '-' : failureText(failure)
  ])
  return table(['TOPIC', 'QUEUE', 'OFFSET', 'KEY', 'ATTEMPTS', 'LAST ERROR'], rows, width, { preview: 'LAST ERROR' })
}

async function giveUp(terminal: Terminal, id: string | undefined, options: Options & MessageFlags): Promise<void> {
  const { group } = options
  const texts: Record<GiveUpOutcome, string> = {
    dead: `is a dead letter; rocketmq-native dlq replay -g ${asArgument(group)} redelivers it`,
    done: 'has succeeded at its last attempt',
    pending: 'becomes a dead letter when its last attempt fails; see the log of its consumer if that takes long'
  }
  await withAdmin(terminal, options, async admin => {
    const message = await namedMessage(admin, id, options)
    const { msgId } = message
    await confirm(
      terminal,
      `Make message ${msgId} a dead letter of group ${group}? Later ones then run before it.`,
      options
    )
    const outcome = await admin.messages.giveUp(message, group)
    await show(
      terminal,
      options,
      async () => ({ msgId, outcome }),
      () => [`${msgId} ${texts[outcome]}`]
    )
  })
}
