import { rebuild, verify } from '../../store/inspect.js'
import { exitOnOutputError, print } from '../terminal.js'
import { ProgressBar } from '../progress-bar.js'
import { summary } from './verify.js'

/** `rocketmq-native store rebuild` */
export async function rebuildStore(directory: string, options: { json?: boolean }): Promise<void> {
  exitOnOutputError()
  const bar = new ProgressBar()
  await rebuild(directory, bar.update).finally(() => bar.end())
  const checking = new ProgressBar()
  const report = await verify(directory, checking.update).finally(() => checking.end())
  if (report.faultCount > 0) process.exitCode = 1
  if (options.json === true) return print(JSON.stringify(report))
  print('rebuilt the consume queues and the index')
  for (const line of summary(report)) print(line)
}
