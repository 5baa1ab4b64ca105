import type { Command } from 'commander'
import type { AdminCommandOptions } from './admin/command.js'
import { adminCommand, withAdmin } from './admin/command.js'
import { whole } from './arguments.js'
import type { Finding } from '../doctor/finding.js'
import { unexamined, warning } from '../doctor/finding.js'
import { counted } from '../format.js'
import { noEffect } from './ignored-words.js'
import type { Terminal } from './terminal.js'

interface Options extends AdminCommandOptions {
  readonly topic?: string
  readonly group?: string
  readonly seconds: number
}

const NOTES = `
Checks the given name servers and every broker that is registered with them.
Without -t and -g it also checks all consumer groups. The exit code is 1 if it
finds a fault. A group may be stopped on purpose, so its problems are only
warnings unless -g names it.`

const MARKS = { ok: 'ok     ', warning: 'warning', fault: 'FAULT  ' } as const

/** `rocketmq-native doctor` */
export function doctorCommand(terminal: Terminal): Command {
  const command = adminCommand('doctor', 'find out why messages are not sent or not consumed')
    .option('-t, --topic <topic>', 'also check this topic')
    .option('-g, --group <group>', 'also check this consumer group')
    .option('--seconds <n>', 'how long to watch the group of -g, or groups that may be stuck', whole(1, 3_600), 10)
  return noEffect(command, ['--seconds'], 'with --topic alone', hasOnlyTopic)
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

function hasOnlyTopic({ topic, group }: Options): boolean {
  return topic !== undefined && group === undefined
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const { topic, group, seconds, json } = options
  await withAdmin(terminal, options, async admin => {
    const [{ examineCluster }, { examineTopic }, { examineGroup, examineGroupAtProxy }, { examineGroups }] =
      await Promise.all([
        import('../doctor/cluster.js'),
        import('../doctor/topic.js'),
        import('../doctor/group.js'),
        import('../doctor/survey.js')
      ])
    const { examineInPart, markedAsPartial } = await import('../doctor/absence.js')
    const { inPart } = await import('../admin/requests/roster.js')
    const all: Finding[] = []
    const report = (findings: readonly Finding[]): void => {
      all.push(...findings)
      if (json) return
      for (const { level, what, advice } of findings) {
        terminal.printBeside(`${MARKS[level]} `, terminal.inFlagTerms(what))
        if (advice !== undefined) terminal.printBeside('        -> ', advice)
      }
    }
    const count = (level: Finding['level']): number => all.filter(each => each.level === level).length
    const { hasBrokers, isProxy } = await examineCluster(admin, report)
    if ((hasBrokers || isProxy) && topic !== undefined) {
      report(await examineTopic(admin, topic).catch(unexamined(`topic ${topic}`)))
    }
    const onWatch = (groups: readonly string[]): void => {
      const which = groups.length === 1 ? `group ${groups[0]}` : counted(groups.length, 'group')
      if (terminal.stderr.isTTY) terminal.printError(`        watching ${which} for ${seconds} s`)
    }
    if (hasBrokers && group === undefined && topic === undefined) {
      const { result, absent } = await inPart(() => examineGroups(admin, seconds * 1_000, onWatch))
      const { findings, failure } = result
      report(markedAsPartial(findings, absent).map(atMostWarning))
      // A server that fails has its own finding, with better advice.
      if (failure !== undefined && count('fault') === 0) {
        const advice = 'rocketmq-native doctor -g <group> checks one group, without listing them'
        report([warning(`not all consumer groups were checked: ${failure.message}`, advice)])
      }
    } else if (hasBrokers && group !== undefined) {
      onWatch([group])
      report(
        await examineInPart(() => examineGroup(admin, group, topic, seconds * 1_000)).catch(
          unexamined(`group ${group}`)
        )
      )
    } else if (isProxy && group !== undefined) {
      report(await examineGroupAtProxy(admin, group).catch(unexamined(`group ${group}`)))
    }
    if (json) terminal.print(JSON.stringify(all))
    else {
      terminal.print()
      terminal.print(`${counted(count('fault'), 'fault')}, ${counted(count('warning'), 'warning')}`)
    }
    if (count('fault') > 0) terminal.exitCode = 1
  })
}

/** Scripts take the exit code for the health of the servers, and must not stop because some team's consumer is down. */
function atMostWarning(finding: Finding): Finding {
  return finding.level === 'fault' ? { ...finding, level: 'warning' } : finding
}
