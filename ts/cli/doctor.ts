import type { Command } from 'commander'
import type { AdminCommandOptions } from './admin/command.js'
import { adminCommand, withAdmin } from './admin/command.js'
import { whole } from './arguments.js'
import type { Finding } from '../doctor/finding.js'
import { unexamined } from '../doctor/finding.js'
import { counted } from '../format.js'
import type { Terminal } from './terminal.js'

interface Options extends AdminCommandOptions {
  readonly topic?: string
  readonly group?: string
  readonly seconds: number
}

const NOTES = `
Checks the given name servers and every broker that is registered with them.
The exit code is 1 if it finds a fault.`

const MARKS = { ok: 'ok     ', warning: 'warning', fault: 'FAULT  ' } as const

/** `rocketmq-native doctor` */
export function doctorCommand(terminal: Terminal): Command {
  return adminCommand('doctor', 'find out why messages are not sent or not consumed')
    .option('-t, --topic <topic>', 'also check this topic')
    .option('-g, --group <group>', 'also check this consumer group')
    .option('--seconds <n>', 'how long to watch whether lag grows', whole(1, 3_600), 10)
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const { topic, group, seconds, json } = options
  await withAdmin(terminal, options, async admin => {
    const [{ examineCluster }, { examineTopic }, { examineGroup, examineGroupAtProxy }] = await Promise.all([
      import('../doctor/cluster.js'),
      import('../doctor/topic.js'),
      import('../doctor/group.js')
    ])
    const all: Finding[] = []
    const report = (findings: readonly Finding[]): void => {
      all.push(...findings)
      if (json) return
      for (const { level, what, advice } of findings) {
        terminal.printBeside(`${MARKS[level]} `, terminal.inFlagTerms(what))
        if (advice !== undefined) terminal.printBeside('        -> ', advice)
      }
    }
    const { hasBrokers, isProxy } = await examineCluster(admin, report)
    if ((hasBrokers || isProxy) && topic !== undefined) {
      report(await examineTopic(admin, topic).catch(unexamined(`topic ${topic}`)))
    }
    if (hasBrokers && group !== undefined) {
      if (terminal.stderr.isTTY) terminal.printError(`        watching group ${group} for ${seconds} s`)
      report(await examineGroup(admin, group, topic, seconds * 1_000).catch(unexamined(`group ${group}`)))
    } else if (isProxy && group !== undefined) {
      report(await examineGroupAtProxy(admin, group).catch(unexamined(`group ${group}`)))
    }
    const count = (level: Finding['level']): number => all.filter(each => each.level === level).length
    if (json) terminal.print(JSON.stringify(all))
    else {
      terminal.print()
      terminal.print(`${counted(count('fault'), 'fault')}, ${counted(count('warning'), 'warning')}`)
    }
    if (count('fault') > 0) terminal.exitCode = 1
  })
}
