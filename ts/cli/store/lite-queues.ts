import { counted, grouped } from '../../format.js'
import { writeLightQueues } from '../../store/inspect.js'
import { ProgressBar } from '../progress-bar.js'
import type { Terminal } from '../terminal.js'

/** Linux allows 65,530 mappings by default, and the JVM and the commit log need some of them. */
const MANY_NAMES = 60_000

/** `rocketmq-native store lite-queues` */
export async function liteQueues(terminal: Terminal, directory: string, options: { json?: boolean }): Promise<void> {
  terminal.exitOnOutputError()
  const bar = new ProgressBar(terminal.stderr)
  const liteTopics = await writeLightQueues(directory, bar.update).finally(() => bar.end())
  if (options.json === true) terminal.print(JSON.stringify({ liteTopics }))
  else {
    terminal.print(`wrote the queues and offsets of ${counted(liteTopics, 'lite topic')}`)
    terminal.print("start Apache's broker with enableLmq=true and enableMultiDispatch=true")
  }
  if (liteTopics <= MANY_NAMES) return
  terminal.printError("warning: Apache's broker maps and opens a file for each lite topic")
  terminal.printError(`raise vm.max_map_count and ulimit -n above ${grouped(liteTopics + 10_000)} before it starts`)
}
