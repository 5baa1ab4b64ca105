import { unexamined } from '../doctor/finding.js'
import { isOnlooker } from '../message/topics.js'
import type { Monitor } from './monitor.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Overview, Problem } from './types.js'

/** The findings of the monitor's last round, faults first. It sends no requests. */
export function showOverview({ cluster, groups, names, error, absent, checkedAt, traffic }: Monitor): Overview {
  const samples = [...groups].filter(([group]) => !isOnlooker(group)).map(([, sample]) => sample)
  // An unreachable server has its own finding, with better advice.
  const isExplained = cluster.some(({ level }) => level === 'fault')
  const findings: Problem[] = [
    ...cluster,
    ...(error === undefined || isExplained ? [] : unexamined('some groups')(new Error(error))),
    ...samples.flatMap(({ problems }) => problems)
  ]
  const [faults, warnings, passed] = ['fault', 'warning', 'ok'].map(level =>
    findings.filter(each => each.level === level)
  )
  const sum = (figure: (sample: (typeof samples)[number]) => number | null): number | null =>
    error === undefined ? samples.reduce((all, sample) => all + (figure(sample) ?? 0), 0) : null
  const { times, values: sent } = traffic.curve('sent')
  return {
    checkedAt: checkedAt ?? null,
    ...(absent.length > 0 && { absent }),
    problems: [...faults!, ...warnings!].slice(0, PAGE_ROWS),
    faults: faults!.length,
    warnings: warnings!.length,
    passed: passed!.map(({ what }) => what),
    groups: names.length,
    members: sum(({ health }) => health.members),
    lag: sum(({ state }) => state.lag),
    deadLetters: sum(({ health }) => health.deadLetters),
    traffic: { times, sent, finished: traffic.curve('finished').values }
  }
}
