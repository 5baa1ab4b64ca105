import { Command, InvalidArgumentError, Option } from 'commander'
import { whole } from './arguments.js'
import { addHelpCommand } from './help.js'
import type { Terminal } from './terminal.js'

/** `rocketmq-native store`: one file a command in `store/`, loaded when it runs. */
export function storeCommand(terminal: Terminal): Command {
  const store = new Command('store')
    .summary('inspect the files of a broker or a MessageStore')
    .description(
      'Inspects a store directory, including Apache\'s. Only "rebuild" and "lite-queues" write to it.\n"ls", "stats" and "cat" also work while this package\'s single broker runs on it.'
    )
  const add = (name: string, summary: string): Command => {
    const command = new Command(name).summary(summary).description(summary)
    command.argument('<directory>', 'directory of the store').helpOption('-h, --help', 'print this help')
    store.addCommand(command)
    return command.option('--json', 'print JSON')
  }
  add('ls', 'List topics, queues and files.').action(async (directory: string, options: { json?: boolean }) =>
    (await import('./store/ls.js')).ls(terminal, directory, options)
  )
  add('stats', 'Print sizes, offsets and queue depths.').action(
    async (directory: string, options: { json?: boolean }) =>
      (await import('./store/stats.js')).stats(terminal, directory, options)
  )
  add('verify', 'Check every record, and queues and index against the records; exit code 1 on faults.').action(
    async (directory: string, options: { json?: boolean }) =>
      (await import('./store/verify.js')).verifyStore(terminal, directory, options)
  )
  add('rebuild', 'Rebuild the consume queues and the index from the commit log.').action(
    async (directory: string, options: { json?: boolean }) =>
      (await import('./store/rebuild.js')).rebuildStore(terminal, directory, options)
  )
  add('lite-queues', "Write the files that Apache's broker needs for lite topics.").action(
    async (directory: string, options: { json?: boolean }) =>
      (await import('./store/lite-queues.js')).liteQueues(terminal, directory, options)
  )
  const cat = new Command('cat')
    .summary('Print messages, one JSON object per line.')
    .description('Prints messages, one JSON object per line: of a queue, of a topic, or of the whole log.')
    .argument('<directory>', 'directory of the store')
    .helpOption('-h, --help', 'print this help')
    .option('-t, --topic <topic>', 'only messages of this topic')
    .option('-q, --queue <id>', 'only this queue of the topic', whole(0, 2 ** 31 - 1))
    .option('--from <offset>', 'first offset: in the queue with --queue, else in the commit log', offset)
    .option('--to <offset>', 'end offset, exclusive', offset)
    .option('--key <key>', 'only messages with this key or msgId; uses the index with --topic')
    .option('--max <n>', 'maximum number of messages', whole(1, Number.MAX_SAFE_INTEGER))
    .addOption(
      new Option('--body <form>', 'how bodies are printed')
        .choices(['text', 'json', 'hex', 'base64', 'none'])
        .default('text')
    )
    .action(async (directory: string, options: object) =>
      (await import('./store/cat.js')).cat(terminal, directory, options as never)
    )
  store.addCommand(cat)
  addHelpCommand(store)
  return store.hook('preAction', (_store, { args: [directory] }) => noteFurtherGroups(terminal, directory))
}

/** The directory of a node is the store of its first replica group only. */
async function noteFurtherGroups(terminal: Terminal, directory: string | undefined): Promise<void> {
  if (directory === undefined) return
  const { storedGroups } = await import('../data-directory/groups.js')
  const { groupDirectory } = await import('../native.js')
  const others = storedGroups(directory).map(index => groupDirectory(directory, index))
  if (others.length > 0)
    terminal.printError(`note: this is the first replica group; the others are in ${others.join(', ')}`)
}

const MAX_OFFSET = 2n ** 63n - 1n

function offset(text: string): bigint {
  if (!/^\d{1,19}$/.test(text) || BigInt(text) > MAX_OFFSET) {
    throw new InvalidArgumentError(`It must be a whole number from 0 to ${MAX_OFFSET}.`)
  }
  return BigInt(text)
}
