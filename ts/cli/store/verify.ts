import { type VerifyReport, verify } from '../../store/inspect.js'
import { counted, grouped, size } from '../../format.js'
import { exitOnOutputError, print } from '../terminal.js'
import { ProgressBar } from '../progress-bar.js'

/** `rocketmq-native store verify` */
export async function verifyStore(directory: string, options: { json?: boolean }): Promise<void> {
  exitOnOutputError()
  const bar = new ProgressBar()
  const report = await verify(directory, bar.update).finally(() => bar.end())
  if (report.faultCount > 0) process.exitCode = 1
  if (options.json === true) return print(JSON.stringify(report))
  for (const { file, offset, what } of report.faults) print(`${file}, byte ${offset}: ${what}`)
  const hidden = report.faultCount - report.faults.length
  if (hidden > 0) print(`and ${counted(hidden, 'more fault')}`)
  for (const line of summary(report)) print(line)
}

/** The summary lines of a report. */
export function summary({
  records,
  logBytes,
  archivedRecords,
  queues,
  units,
  indexItems,
  unindexed,
  unfinished,
  strays,
  faultCount,
  wasClean
}: VerifyReport): string[] {
  const lines = [
    `records  ${grouped(records)} in ${size(logBytes)}`,
    ...(archivedRecords > 0 ? [`archive  ${counted(archivedRecords, 'record')}`] : []),
    `queues   ${grouped(queues)} with ${counted(units, 'unit')}`,
    `index    ${counted(indexItems, 'key')}`,
    `faults   ${faultCount === 0 ? 'none' : grouped(faultCount)}`
  ]
  if (unindexed > 0)
    lines.push(`${counted(unindexed, 'message')} with keys missing from the index: "store rebuild" adds them`)
  if (strays.length > 0)
    lines.push(`${counted(strays.length, 'file')} not part of the store, left unchanged: ${strays.join(', ')}`)
  if (!wasClean) {
    const faults = faultCount === 0 ? '' : ', but does not repair the faults'
    lines.push(`not stopped cleanly: the next start recovers ${counted(unfinished, 'incomplete write')}${faults}`)
  }
  return lines
}
