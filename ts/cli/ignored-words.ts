/**
 * Keeps every command from dropping a word of its command line in silence. A word is refused if the command would do
 * something else than was meant. One that is only useless gets a warning, because scripts may have passed it for years.
 */
import type { Command, Option } from 'commander'
import type { Terminal } from './terminal.js'

/** They name what a command works on. Somebody who repeats one means both values. */
const SUBJECTS = new Set([
  '--topic',
  '--topics',
  '--group',
  '--broker',
  '--cluster',
  '--user',
  '--key',
  '--id',
  '--reason',
  '--as',
  '--output',
  '--tags',
  '--keys',
  '--lite-topic'
])
const FOR_SEVERAL: Readonly<Record<string, string>> = {
  '--tags': "; a message has one tag, and a filter joins several as in 'a || b'",
  '--keys': "; separate keys by spaces, as in 'a b'"
}
/** For these an empty value plainly means "none", and overrides their variable if they have one. */
const MAY_BE_EMPTY = new Set([
  '--namespace',
  '--namespace-v2',
  '--access-key',
  '--secret-key',
  '--tags',
  '--keys',
  '--prefix'
])

/** A flag as it was typed. */
interface Given {
  readonly option: Option
  readonly value: string | undefined
}

interface UselessFlags {
  readonly flags: readonly string[]
  readonly when: string
  applies(options: object): boolean
}

const uselessFlags = new WeakMap<Command, readonly UselessFlags[]>()

/**
 * Declares that some flags of a command do nothing in one of its modes.
 *
 * @param when names the mode, and completes "--flag has no effect"
 */
export function noEffect<Options extends object>(
  command: Command,
  flags: readonly string[],
  when: string,
  applies: (options: Options) => boolean
): Command {
  const unknown = flags.find(flag => !command.options.some(({ long }) => long === flag))
  if (unknown !== undefined) throw new Error(`${command.name()} has no flag ${unknown}`)
  uselessFlags.set(command, [...(uselessFlags.get(command) ?? []), { flags, when, applies }])
  return command
}

/** Checks the words of whichever command runs, before its action and its own hooks. */
export function checkWords(terminal: Terminal, program: Command): void {
  const given: Given[] = []
  record(program, given)
  program.hook('preAction', (_, command) => {
    checkArguments(command)
    checkValues(command, given)
    const warnings = [...checkRepeats(given), ...checkModes(command, given)]
    for (const warning of new Set(warnings)) terminal.printErrorWrapped(`warning: ${warning}`)
  })
}

function record(command: Command, given: Given[]): void {
  // `checkArguments` refuses them instead, with the usage.
  command.allowExcessArguments()
  for (const option of command.options)
    command.on(`option:${option.name()}`, (value?: string | null) => given.push({ option, value: value ?? undefined }))
  for (const subcommand of command.commands) record(subcommand, given)
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}

/** The words are not quoted, because one may be a misplaced password. */
function checkArguments(command: Command): void {
  const { args, registeredArguments } = command
  const parent = command.parent!
  // After a flag, the name of a subcommand goes to the default one as an argument.
  const meant = parent.args[0] === command.name() ? undefined : parent.commands.find(each => each.name() === args[0])
  if (meant !== undefined) throw new Error(`the subcommand comes before the flags: ${pathOf(meant)} ${meant.usage()}`)
  if (args.length > registeredArguments.length && registeredArguments.at(-1)?.variadic !== true)
    throw new Error(`too many arguments; usage: ${pathOf(command)} ${command.usage()}`)
}

/** An unset shell variable leaves a flag with an empty value, or with the next flag as its value. */
function checkValues(command: Command, given: readonly Given[]): void {
  for (const { option, value } of given) {
    if (value === undefined) continue
    const flag = option.long!
    const isFlag = command.options.some(({ long, short }) => value === long || value === short)
    if (isFlag && command.parent!.args.includes(value))
      throw new Error(`${option.flags} has no value before ${value}; if that is its value, write ${flag}=${value}`)
    if (value.trim() === '' && !MAY_BE_EMPTY.has(flag)) throw new Error(`${option.flags} must not be blank`)
  }
}

/** A later flag may override one that a wrapper script has put first, so only a repeated subject is an error. */
function* checkRepeats(given: readonly Given[]): Generator<string> {
  const earlier = new Map<string, Given>()
  for (const { option, value } of given.filter(each => !each.option.variadic)) {
    const flag = option.long!
    // Such a flag is repeated for each name.
    const name = option.flags.endsWith('<name=value>') ? ` ${value!.split('=')[0]}` : ''
    const key = option.attributeName() + name
    const last = earlier.get(key)
    earlier.set(key, { option, value })
    if (last === undefined || (last.option === option && last.value === value)) continue
    if (SUBJECTS.has(flag)) throw new Error(`${flag} takes one value, but has several${FOR_SEVERAL[flag] ?? ''}`)
    if (last.option !== option) yield `${flag} overrides ${last.option.long}`
    else yield `${flag}${name} is given more than once, and only the last one applies`
  }
}

function* checkModes(command: Command, given: readonly Given[]): Generator<string> {
  for (const mode of uselessFlags.get(command) ?? []) {
    if (!mode.applies(command.opts())) continue
    for (const { option } of given)
      if (mode.flags.includes(option.long!)) yield `${option.long} has no effect ${mode.when}`
  }
}
