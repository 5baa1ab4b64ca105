import { type VerifyReport, verify } from '../../store/inspect.js'
import { counted, grouped, size } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { ProgressBar } from '../progress-bar.js'

/** `rocketmq-native store verify` */
export async function verifyStore(terminal: Terminal, directory: string, options: { json?: boolean }): Promise<void> {
  terminal.exitOnOutputError()
  const bar = new ProgressBar(terminal.stderr)
  const report = await verify(directory, bar.update).finally(() => bar.end())
  if (report.faultCount > 0) terminal.exitCode = 1
  if (options.json === true) return terminal.print(JSON.stringify(report))
  for (const line of summary(report)) terminal.print(line)
}

/** The faults of a report, and its totals. */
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
  warnings,
  faults,
  faultCount,
  wasClean
}: VerifyReport): string[] {
  const lines = [
    ...faults.map(({ file, offset, what }) => `${file}, byte ${offset}: ${what}`),
    ...(faultCount > faults.length ? [`and ${counted(faultCount - faults.length, 'more fault')}`] : []),
    `records  ${grouped(records)} in ${size(logBytes)}`,
    ...(archivedRecords > 0 ? [`archive  ${counted(archivedRecords, 'record')}`] : []),
    `queues   ${grouped(queues)} with ${counted(units, 'unit')}`,
    `index    ${counted(indexItems, 'key')}`,
    `faults   ${faultCount === 0 ? 'none' : grouped(faultCount)}`,
    ...warnings.map(warning => `the next start will report: ${warning}`)
  ]
  if (unindexed > 0)
    lines.push(`${counted(unindexed, 'message')} with keys missing from the index: "store rebuild" adds them`)
  if (strays.length > 0)
    lines.push(`${counted(strays.length, 'file')} not part of the store, left unchanged: ${strays.join(', ')}`)
  if (!wasClean) {
    const rest = faultCount === 0 ? '' : ', but does not repair the faults'
    lines.push(`not stopped cleanly: the next start recovers ${counted(unfinished, 'incomplete write')}${rest}`)
  }
  return lines
}
