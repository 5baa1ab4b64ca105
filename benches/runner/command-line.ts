/** Turns the arguments of `npm run bench` into the scenarios to run, and prints its help. */
import { parseArgs } from 'node:util'
import { Options } from './options.js'
import type { Scenario } from './scenario.js'

type Scenarios = Readonly<Record<string, Scenario<unknown>>>

/** These can also be named as flags, several at a time. */
const FLAG_SCENARIOS = ['secure', 'real', 'replicated', 'production', 'sustained']
const DEFAULT_SCENARIOS = ['pairs', 'real', 'production']
/** Without a scenario, one of these options selects `pairs` alone. */
const PAIRS_OPTIONS = ['clients', 'brokers', 'sends']

export type Command =
  | { readonly kind: 'help'; readonly text: string }
  | { readonly kind: 'report'; readonly file: string }
  | { readonly kind: 'run'; readonly runs: readonly { readonly name: string; readonly options: Options }[] }

function generalHelp(scenarios: Scenarios): string {
  return [
    'npm run bench -- <scenario> [options]\n',
    ...Object.entries(scenarios).map(([name, { summary }]) => `  ${name.padEnd(15)}${summary}`),
    `\nWithout a scenario it runs ${DEFAULT_SCENARIOS.join(', ')}. Results are written to results/.\n`,
    '  --help         after a scenario: its options',
    '  --quick        one short round, to see it work: ratios mean little',
    '  --report FILE  prints the tables of saved results, and writes their chart again'
  ].join('\n')
}

function scenarioHelp(name: string, { summary, options }: Scenario<unknown>): string {
  const lines = Object.entries(options).map(
    ([option, { help, default: value }]) => `  --${option.padEnd(14)}${help} (${value === '' ? 'all' : value})`
  )
  return [`npm run bench -- ${name} [options]\n\n${summary}\n`, ...lines].join('\n')
}

/** @throws Error for an unknown scenario, or an option that none of the chosen scenarios has */
export function readCommand(args: readonly string[], scenarios: Scenarios): Command {
  const flags = [...FLAG_SCENARIOS, 'quick', 'help']
  const withValues = ['report', ...Object.values(scenarios).flatMap(({ options }) => Object.keys(options))]
  const types: Record<string, { type: 'string' | 'boolean' }> = {}
  for (const name of withValues) types[name] = { type: 'string' }
  for (const name of flags) types[name] = { type: 'boolean' }
  const { values, positionals } = parseArgs({ args: [...args], options: types, allowPositionals: true })
  if (typeof values['report'] === 'string') return { kind: 'report', file: values['report'] }

  const [named, ...plain] = positionals
  if (named !== undefined && !Object.hasOwn(scenarios, named)) {
    throw new Error(`there is no scenario ${named}: choose one of ${Object.keys(scenarios).join(', ')}`)
  }
  const flagged = FLAG_SCENARIOS.filter(name => values[name] && name !== named)
  let names = named === undefined ? flagged : [named, ...flagged]
  if (values['help']) {
    const help = names.map(name => scenarioHelp(name, scenarios[name]!)).join('\n\n')
    return { kind: 'help', text: help || generalHelp(scenarios) }
  }
  if (names.length === 0) names = PAIRS_OPTIONS.some(name => name in values) ? ['pairs'] : DEFAULT_SCENARIOS

  const given: Record<string, string> = {}
  for (const [index, value] of plain.entries()) {
    const option = scenarios[named!]!.positionals?.[index]
    if (option === undefined) throw new Error(`unexpected argument ${value}`)
    given[option] = value
  }
  for (const [option, value] of Object.entries(values)) {
    if (typeof value !== 'string') continue
    const isDeclared = names.some(name => option in scenarios[name]!.options)
    if (!isDeclared) throw new Error(`--${option} is no option of ${names.join(', ')}`)
    given[option] = value
  }
  const isQuick = values['quick'] === true
  const runs = names.map(name => ({ name, options: new Options(scenarios[name]!.options, given, isQuick) }))
  return { kind: 'run', runs }
}
