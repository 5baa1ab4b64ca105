import { Command } from 'commander'
import { addresses, whole } from './arguments.js'
import { MIN_BODY_BYTES } from './demo/body.js'
import type { DemoOptions } from './demo/run.js'
import type { Terminal } from './terminal.js'

const NOTES = `
Starts a temporary server (about 300 bytes of disk per 128-byte message), or
uses the one given with --name-server, and reads everything back. Each body has
an index and a checksum, so lost, corrupt and duplicate messages are detected.
The exit code is 1 after loss or corruption.`

/** `rocketmq-native demo` */
export function demoCommand(terminal: Terminal): Command {
  return new Command('demo')
    .summary('send a million messages, read them back, check each')
    .description('Sends messages, reads them back, checks each of them, and prints the rates.')
    .option('--messages <n>', 'number of messages', whole(1, 1_000_000_000), 1_000_000)
    .option('--bytes <n>', 'body size in bytes', whole(MIN_BODY_BYTES, 4 * 1024 * 1024), 128)
    .option('--window <n>', 'sends in flight', whole(1, 10_000), 1_024)
    .option('--consumers <n>', 'members of the consumer group', whole(1, 64), 2)
    .option('--name-server <list>', 'use this cluster (host:port;...) instead of a temporary one', addresses)
    .addHelpText('after', NOTES)
    .action((options: DemoOptions) => run(terminal, options))
}

async function run(terminal: Terminal, options: DemoOptions): Promise<void> {
  const output = terminal.outputSignal()
  const stop = AbortSignal.any([terminal.stopSignal(), output])
  const { runDemo } = await import('./demo/run.js')
  const isGood = await runDemo(terminal, options, stop)
  if (output.aborted) terminal.failUnlessReaderLeft(output.reason as Error)
  else if (!isGood) terminal.exitCode = 1
}
