import type { Command } from 'commander'
import type { RuntimeInfo } from '../../admin/servers/runtime-info.js'
import { grouped, size, span } from '../../format.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import { adminCommand, show, watchOption, withAdmin } from './command.js'

interface BrokerLine {
  readonly cluster: string
  readonly brokerName: string
  readonly brokerId: number
  readonly address: string
  /** Where clients in another network reach it. */
  readonly outsideAddress?: string
  /** That of Apache RocketMQ, which this package's broker reports too. */
  readonly version?: string
  readonly packageVersion?: string
  /** Messages per second, over the last 10 seconds. */
  readonly putTps?: number
  readonly getTps?: number
  readonly diskRatio?: number
  readonly bootTimestamp?: number
  /** For a slave: its replication lag. */
  readonly lagBytes?: number | undefined
  /** Why its figures are missing. */
  readonly error?: string
}

/** `rocketmq-native cluster` */
export function clusterCommand(terminal: Terminal): Command {
  return adminCommand('cluster', 'list brokers with version, message rates and disk usage')
    .addOption(watchOption())
    .action((options: AdminCommandOptions) => run(terminal, options))
}

async function run(terminal: Terminal, options: AdminCommandOptions): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const { absenceOf } = await import('../../doctor/absence.js')
    const load = async (report: ReportGap): Promise<BrokerLine[]> => {
      const absent = await admin.brokers.absent()
      for (const { what, advice } of absent.map(absenceOf)) report(`${what}; ${advice}`)
      if (absent.length > 0 && options.watch === undefined) terminal.exitCode = 1
      const machines = (await admin.brokers.list()).flatMap(({ cluster, brokerName, brokerAddrs }) =>
        [...brokerAddrs].map(([brokerId, address]) => ({ cluster, brokerName, brokerId, address }))
      )
      const lines = Promise.all(
        machines.map(async machine => {
          try {
            return { ...machine, ...numbersOf(await admin.brokers.runtime(machine.address)) }
          } catch (error) {
            return { ...machine, error: (error as Error).message }
          }
        })
      )
      const lag = await admin.replicas.lag()
      return (await lines).map(line => ({ ...line, lagBytes: lag.get(line.address) }))
    }
    await show(terminal, options, load, (brokers, width) => {
      const clusters = [...new Set(brokers.map(({ cluster }) => cluster))]
      if (clusters.length === 0) return ['no broker is registered']
      const lines = clusters.flatMap((name, at) => [
        ...(at > 0 ? [''] : []),
        ...(clusters.length > 1 ? [name] : []),
        ...brokerLines(
          brokers.filter(({ cluster }) => cluster === name),
          width
        )
      ])
      const failures = brokers.flatMap(({ address, error }) => (error === undefined ? [] : [`${address}: ${error}`]))
      return failures.length === 0 ? lines : [...lines, '', ...failures]
    })
  })
}

function brokerLines(brokers: readonly BrokerLine[], width: number): string[] {
  const hasSlaves = brokers.some(({ brokerId }) => brokerId > 0)
  const hasOutside = brokers.some(({ outsideAddress }) => outsideAddress !== undefined)
  const rows = brokers.map(
    ({
      brokerName,
      brokerId,
      address,
      outsideAddress,
      version,
      packageVersion,
      putTps,
      getTps,
      diskRatio,
      bootTimestamp,
      lagBytes
    }) => [
      brokerName,
      String(brokerId),
      address,
      ...(hasOutside ? [outsideAddress ?? '-'] : []),
      packageVersion ?? version ?? '-',
      putTps === undefined ? '-' : grouped(putTps),
      getTps === undefined ? '-' : grouped(getTps),
      diskRatio === undefined ? '-' : `${Math.round(diskRatio * 100)} %`,
      bootTimestamp === undefined ? '-' : span(Date.now() - bootTimestamp),
      ...(hasSlaves ? [lagBytes === undefined ? '-' : size(lagBytes)] : [])
    ]
  )
  return table(
    [
      'BROKER',
      'ID',
      'ADDRESS',
      ...(hasOutside ? ['OUTSIDE'] : []),
      'VERSION',
      'IN/S',
      'OUT/S',
      'DISK',
      'UP',
      ...(hasSlaves ? ['LAG'] : [])
    ],
    rows,
    width,
    { minor: ['UP', 'VERSION'] }
  )
}

function numbersOf(runtime: RuntimeInfo): Partial<BrokerLine> {
  const first = (name: keyof RuntimeInfo): number => Number(runtime[name]?.split(' ')[0] ?? 0)
  return {
    version: runtime.brokerVersionDesc ?? '-',
    ...(runtime.packageVersion !== undefined && { packageVersion: runtime.packageVersion }),
    ...(runtime.outsideAddress !== undefined && { outsideAddress: runtime.outsideAddress }),
    putTps: first('putTps'),
    getTps: first('getTransferredTps') || first('getTransferedTps'),
    // Apache's broker reports -1 when it cannot measure the disk.
    ...(first('commitLogDiskRatio') > 0 && { diskRatio: first('commitLogDiskRatio') }),
    bootTimestamp: Number(runtime.bootTimestamp)
  }
}
