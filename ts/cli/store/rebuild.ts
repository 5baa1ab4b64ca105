import { rebuild, verify } from '../../store/inspect.js'
import type { Terminal } from '../terminal.js'
import { ProgressBar } from '../progress-bar.js'
import { summary } from './verify.js'

/** `rocketmq-native store rebuild` */
export async function rebuildStore(terminal: Terminal, directory: string, options: { json?: boolean }): Promise<void> {
  terminal.exitOnOutputError()
  const bar = new ProgressBar(terminal.stderr)
  await rebuild(directory, bar.update).finally(() => bar.end())
  const checking = new ProgressBar(terminal.stderr)
  const report = await verify(directory, checking.update).finally(() => checking.end())
  if (report.faultCount > 0) terminal.exitCode = 1
  if (options.json === true) return terminal.print(JSON.stringify(report))
  terminal.print('rebuilt the consume queues and the index')
  for (const line of summary(report)) terminal.print(line)
}
