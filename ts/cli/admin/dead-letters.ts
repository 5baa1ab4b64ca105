import { Command } from 'commander'
import { toError } from '../../errors.js'
import { whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { ProgressBar } from '../progress-bar.js'
import { table } from '../table.js'
import { counted, grouped } from '../../format.js'
import { stopSignal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { addDefaultCommand, adminCommand, checkKnown, show, watchOption, withAdmin } from './command.js'
import { list as listMessages } from './messages.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'

interface Options extends AdminCommandOptions {
  readonly group?: string
  readonly all?: true
  readonly max: number
  readonly onlyGroup?: true
}

const NOTES = `
The letters go to the topics that they came from, where all groups get them, or
with --only-group to this group alone. Brokers keep how far that has come: the
next call goes on there. The letters themselves stay until their files are old.`

/** `rocketmq-native dlq` */
export function deadLettersCommand(): Command {
  const dlq = new Command('dlq')
    .summary('list dead letters and send them back')
    .description('Works on dead letters: messages that a group has given up.')
  addDefaultCommand(
    dlq,
    adminCommand('ls', 'list groups with dead letters, or those of one group')
      .option('-g, --group <group>', 'the dead letters of this group')
      .option('--all', 'also those that were sent back')
      .option('--max <n>', 'at most so many', whole(1, 1_000_000), 100)
      .addOption(watchOption().conflicts('group'))
      .action(list)
  )
  dlq.addCommand(
    adminCommand('replay', 'send dead letters of a group back to their topics')
      .requiredOption('-g, --group <group>', 'consumer group')
      .option('--all', 'also those that were sent back before')
      .option('--only-group', 'to this group alone')
      .addHelpText('after', NOTES)
      .action(replay)
  )
  addHelpCommand(dlq)
  return dlq
}

async function list(options: Options): Promise<void> {
  const { group, all = false, max } = options
  await withAdmin(options, async admin => {
    if (group !== undefined) {
      const { originOf } = await import('../../admin/redelivery.js')
      const found = []
      for await (const message of admin.messages.deadLetters(group, { all })) {
        if (found.push(message.withTopic(originOf(message) ?? message.topic)) === max) break
      }
      if (found.length === 0) await checkKnown(admin, group)
      return listMessages(options, found)
    }
    const load = async (): Promise<{ group: string; letters: number; waiting: number }[]> => {
      const topics = await admin.topics.list({ all: true })
      const groups = topics
        .filter(topic => topic.startsWith(DEAD_LETTER_PREFIX))
        .map(topic => topic.slice(DEAD_LETTER_PREFIX.length))
      const counts = await Promise.all(
        groups.map(async name => ({
          group: name,
          letters: await admin.messages.countDeadLetters(name, { all: true }),
          waiting: await admin.messages.countDeadLetters(name)
        }))
      )
      return counts.filter(({ letters, waiting }) => (all ? letters : waiting) > 0)
    }
    await show(options, load, (counts, width) =>
      counts.length === 0
        ? [all ? 'no dead letters' : 'no dead letters but those that were sent back (--all)']
        : table(
            ['GROUP', 'DEAD LETTERS', 'NOT SENT BACK'],
            counts.map(each => [each.group, grouped(each.letters), grouped(each.waiting)]),
            width
          )
    )
  })
}

async function replay(options: Options): Promise<void> {
  const { all = false, onlyGroup = false } = options
  const group = options.group!
  await withAdmin(options, async admin => {
    const total = await admin.messages.countDeadLetters(group, { all })
    if (total === 0) await checkKnown(admin, group)
    const bar = new ProgressBar(grouped)
    // Ctrl-C must not end the process between a letter and the note that it was sent.
    const signal = stopSignal()
    let sent = 0
    try {
      await admin.messages.replay(group, { all, onlyGroup, signal, onSent: () => bar.update(++sent, total) })
    } catch (error) {
      const why = signal.aborted ? 'stopped' : toError(error).message
      throw new Error(`${why}; ${grouped(sent)} of ${counted(total, 'dead letter')} sent back`, { cause: error })
    } finally {
      bar.end()
    }
    await show(
      options,
      async () => ({ group, sent }),
      () => [`${counted(sent, 'dead letter')} of ${group} sent back`]
    )
  })
}
