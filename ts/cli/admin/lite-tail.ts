import type { Command } from 'commander'
import type { MessageExt } from '../../message/message-ext.js'
import { time, whole } from '../arguments.js'
import { connectionOf } from '../connection.js'
import { jsonOf } from '../../message/message-json.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { changeCommand, withAdmin } from './command.js'

interface Options extends AdminCommandOptions {
  readonly topic: string
  readonly from?: 'first' | 'end' | Date
  readonly count?: number
}

const NOTES = `
Prints one line for each message: time stored, offset in the lite topic, tags,
body. It joins no group and changes no offsets.`

/** `rocketmq-native lite tail` */
export function liteTailCommand(terminal: Terminal): Command {
  return changeCommand('tail', 'print the messages of a lite topic, and wait for more')
    .argument('<name>')
    .requiredOption('-t, --topic <topic>', 'parent topic')
    .option('--from <time>', 'begin (default), end, or a time: 10m (ago), 10:30', start)
    .option('--count <n>', 'stop after this many messages', whole(1, Number.MAX_SAFE_INTEGER))
    .option('--json', 'print each message with its metadata as a line of JSON')
    .addHelpText('after', NOTES)
    .action((liteTopic: string, options: Options) => tail(terminal, liteTopic, options))
}

function start(text: string): Options['from'] {
  return text === 'begin' ? 'first' : text === 'end' ? text : new Date(time(text))
}

async function tail(terminal: Terminal, liteTopic: string, options: Options): Promise<void> {
  const { topic, from, count, json } = options
  const signal = terminal.stopSignal()
  // `follow()` would wait for a misspelt topic to be created.
  await withAdmin(terminal, options, admin => admin.requests.brokersOf(topic, {}))
  const { follow } = await import('../../consumer/follow/follow.js')
  const client = { namesrvAddr: options.nameServer, ...connectionOf(options, terminal.env), onError: terminal.warn }
  let printed = 0
  for await (const message of follow({ ...client, topic, liteTopic, from, signal })) {
    terminal.print(json ? JSON.stringify(jsonOf(message)) : textLine(message))
    if (++printed === count) return
  }
}

function textLine({ storeTimestamp, liteOffset, tags = '-', body }: MessageExt): string {
  return `${new Date(storeTimestamp).toISOString()} ${liteOffset} ${tags} ${body.toString()}`
}
