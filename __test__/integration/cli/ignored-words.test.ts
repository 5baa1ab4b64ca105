/** No command drops a word of its command line in silence. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Command, Option } from 'commander'
import { checkWords } from '../../../ts/cli/ignored-words.js'
import { createProgram } from '../../../ts/cli/program.js'
import { Terminal } from '../../../ts/cli/terminal.js'
import { type Server, startServer } from '../../../ts/index.js'
import { Cli, succeeds } from '../../support/cli.js'
import { MemoryIo } from '../../support/memory-io.js'

/** Of these, every flag and argument accepts at least two. */
const SAMPLES = [
  '16',
  '17',
  '1h',
  '2h',
  'a:1',
  'b:2',
  '127.0.0.1',
  '127.0.0.2',
  'a=1',
  'a=2',
  'r',
  'w',
  'Pub',
  'Sub',
  'gbk',
  'latin1',
  'auto',
  'text/csv',
  'Topic:a'
]

function samplesFor({ parseArg, argChoices }: Pick<Option, 'parseArg' | 'argChoices'>): string[] {
  return (argChoices ?? SAMPLES).filter(text => {
    try {
      parseArg?.(text, undefined)
      return true
    } catch {
      return false
    }
  })
}

function treeOf(command: Command): Command[] {
  return [command, ...command.commands.flatMap(treeOf)]
}

function namesOf(command: Command): string[] {
  return command.parent === null ? [] : [...namesOf(command.parent), command.name()]
}

/** A complete command line, apart from one flag. */
function lineOf(command: Command, without?: Option): string[] {
  const mandatory = command.options.filter(option => option.mandatory && option !== without)
  return [
    ...namesOf(command),
    ...command.registeredArguments.map(argument => samplesFor(argument)[0]!),
    ...mandatory.flatMap(option => [option.long!, samplesFor(option)[0]!])
  ]
}

/** The error or the warnings for a command line. No action runs, so nothing is started or connected. */
async function complaintOf(words: readonly string[]): Promise<string> {
  const io = new MemoryIo()
  const terminal = new Terminal(io)
  const program = createProgram(terminal)
  for (const command of treeOf(program)) {
    command.exitOverride().configureOutput({ outputError: () => undefined })
    if (command.commands.length === 0) command.action(() => undefined)
  }
  checkWords(terminal, program)
  await program.parseAsync(words, { from: 'user' }).catch((error: unknown) => terminal.fail(error))
  return io.stderr.text
}

describe('every command', () => {
  const tree = treeOf(createProgram(new Terminal(new MemoryIo())))
  const commands = tree.filter(command => command.commands.length === 0)
  const flags = commands.flatMap(command =>
    command.options.filter(({ required }) => required).map(option => ({ command, option, flag: option.long! }))
  )

  it('refuses a further argument with its usage, and does not quote it', async () => {
    for (const command of commands.filter(each => each.registeredArguments.at(-1)?.variadic !== true)) {
      const usage = `rocketmq-native ${namesOf(command).join(' ')} ${command.usage()}`
      const complaint = await complaintOf([...lineOf(command), 'secret'])
      assert.equal(complaint, `rocketmq-native: too many arguments; usage: ${usage}\n`)
    }
  })

  it('that takes any number of words is known to use them all', () => {
    const open = commands.filter(each => each.name() !== 'help' && each.registeredArguments.at(-1)?.variadic)
    const names = open.map(command => namesOf(command).join(' '))
    assert.deepEqual(names.sort(), ['acl grant', 'acl revoke', 'config', 'peers add', 'peers remove'])
  })

  it('with subcommands has no flags that those could ignore', () => {
    const parents = tree.filter(command => command.parent !== null && command.commands.length > 0)
    assert.deepEqual(
      parents.flatMap(({ options }) => options),
      []
    )
  })

  it('mentions a flag that is given two values', async () => {
    for (const { command, option, flag } of flags.filter(each => !each.option.variadic)) {
      const [first, second] = samplesFor(option)
      const words = [...lineOf(command, option), flag, first!, flag, second!]
      assert.match(await complaintOf(words), new RegExp(`${flag}.* (more than once|has several)`), words.join(' '))
    }
  })

  it('refuses an empty value, unless that means none', async () => {
    for (const { command, option, flag } of flags.filter(
      each => !/^--(namespace|(access|secret)-key|tags|keys|prefix)/.test(each.flag)
    )) {
      const words = [...lineOf(command, option), flag, '']
      assert.match(await complaintOf(words), new RegExp(`${flag}\\b.* is invalid|${flag} .* blank`), words.join(' '))
    }
  })
})

describe('a command line', () => {
  for (const [line, expected] of [
    ['acl -n a:1 ls', /^rocketmq-native: the subcommand comes before the flags: rocketmq-native acl ls /],
    ['acl ls ls', /^$/],
    ['consume -t A -t B', /^rocketmq-native: --topic takes one value, but has several\n$/],
    ['consume -t A -t A', /^$/],
    ['consume -t A -g --from-first', /^rocketmq-native: -g, --group <group> has no value before --from-first/],
    ['consume -t A --post-timeout 1s', /^warning: --post-timeout has no effect without --post\n$/],
    ['consume -t A -g G --post url --json', /^warning: --json has no effect with --post\n$/],
    ['send -t A --tags=--count x', /^$/],
    ['send -t A -p a=1 -p b=2 x', /^$/],
    ['send -t A --encoding gbk x', /^warning: --encoding has no effect on a body/],
    ['send -t A --encoding gbk', /^$/],
    ['broker --port 1 --port 2', /^warning: --port is given more than once, and only the last one applies\n$/],
    ['users update a --super --no-super', /^warning: --no-super overrides --super\n$/],
    ['topics create A -c one -b two', /^warning: --cluster has no effect with --broker\n$/],
    ['lag --namespace shop', /^warning: --namespace has no effect without --group or --topic\n$/],
    ['drain -n a:1', /^warning: --name-server has no effect on which node is meant/],
    ['restore backups --verify -n a:1', /^warning: --name-server has no effect without --topic/]
  ] as const) {
    it(`such as "${line}" gets ${expected}`, async () => assert.match(await complaintOf(line.split(' ')), expected))
  }
})

describe('against a broker', () => {
  let server: Server
  before(async () => {
    server = await startServer()
  })
  after(() => server.shutdown())
  const env = () => ({ NAMESRV_ADDR: server.nameServerAddress })
  const run = (line: string) => succeeds(line.split(' '), env())
  const fails = (line: string, message: RegExp) => new Cli(line.split(' '), env()).failsWith(message)
  const settings = async (): Promise<unknown> =>
    JSON.parse((await run('config --json fileReservedTime transactionCheckMax')).stdout)

  it('config changes every setting that is given as name=value', async () => {
    for (const [index, start] of ['config set', 'config', 'config --set'].entries()) {
      await run(`${start} fileReservedTime=10${index} transactionCheckMax=2${index}`)
      assert.deepEqual(await settings(), { fileReservedTime: `10${index}`, transactionCheckMax: `2${index}` })
    }
  })

  it('config changes nothing if a word of a change is not name=value', async () => {
    const earlier = await settings()
    for (const words of ['set', 'set fileReservedTime 5', 'fileReservedTime=5 flush', 'flush --set fileReservedTime=5'])
      await fails(`config ${words}`, /write: rocketmq-native config set name=value/)
    await fails('config set fileReservedTime=5 fileReservedTime=6', /fileReservedTime is given two values/)
    assert.deepEqual(await settings(), earlier)
  })

  it('a word that matches nothing is named', async () => {
    assert.equal((await run('config show fileReservedTime')).stderr, 'warning: no setting has "show" in its name\n')
    await fails('config unset fileReservedTime', /cannot be unset/)
    assert.equal((await run('acl ls nobody')).stderr, 'warning: user nobody does not exist\n')
    assert.match((await run('quotas set -t Nope --max-bytes 1GiB')).stderr, /^warning: topic Nope does not exist/)
  })

  it('-v does not take the place of a command', () => fails('topics create Orders -v', /unknown option '-v'/))
})
