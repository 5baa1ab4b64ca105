/** The command line as users run it: child processes, their output, their exit codes. */
import assert from 'node:assert/strict'
import { closeSync, existsSync, openSync, readdirSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Cli, cli, spawnCli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'

const ANY_PORTS = ['--port', '0', '--name-server-port', '0']
/** Both a pattern and a broker.conf take the backslashes of Windows for escapes. */
const withEscapes = (path: string): string => path.replaceAll('\\', '\\\\')
const naming = (path: string): RegExp => new RegExp(withEscapes(path))

describe('rocketmq-native broker', () => {
  it('says where everything is, serves, and says at Ctrl-C what it did', async () => {
    using directory = new TemporaryDirectory()
    await using broker = cli('broker', ...ANY_PORTS, '--data', directory.path)
    const { nameServer } = await broker.untilServing()
    assert.match(broker.stdout, /broker {8}127\.0\.0\.1:\d+\n/)
    assert.ok(broker.stdout.includes(`data          ${directory.path}\n`))
    await using send = cli('send', '-n', nameServer, '-t', 'Cli', '--count', '3', 'hello')
    assert.equal(await send.exited(), 0)
    assert.equal(await broker.interrupt(), 0)
    assert.match(broker.stdout, /\n3 messages stored, 0 delivered, .*\nstopped in \d+ ms, everything is on disk\n$/)
    assert.ok(!existsSync(join(directory.path, 'abort')))
  })

  it('leaves with one line when its port is taken', async () => {
    using directory = new TemporaryDirectory()
    await using first = cli('broker', ...ANY_PORTS, '--data', join(directory.path, 'one'))
    const { broker } = await first.untilServing()
    const port = broker.slice(broker.lastIndexOf(':') + 1)
    const options = ['--port', port, '--name-server-port', '0', '--data', join(directory.path, 'two')]
    await using second = cli('broker', ...options)
    await second.failsWith(new RegExp(`127\\.0\\.0\\.1:${port}`))
  })

  it('leaves with one line when its directory is in use, or cannot be written', async () => {
    using directory = new TemporaryDirectory()
    await using first = cli('broker', ...ANY_PORTS, '--data', directory.path)
    await first.untilServing()
    await using second = cli('broker', ...ANY_PORTS, '--data', directory.path)
    await second.failsWith(naming(directory.path))
    const file = join(directory.path, 'file')
    await writeFile(file, 'in the way')
    await using third = cli('broker', ...ANY_PORTS, '--data', join(file, 'data'))
    await third.failsWith(naming(file))
  })

  it('leaves with one line for an option or a setting that is wrong', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'broker.conf')
    await writeFile(file, 'flushDiskType=SOMETIMES\n')
    const wrong: [RegExp, ...string[]][] = [
      [/unknown option '--prot' \(Did you mean --port\?\)/, '--prot', '1'],
      [/'--port <port>' argument '70000' is invalid/, '--port', '70000'],
      [/cannot be used with option/, '-n', '127.0.0.1:1', '--name-server-port', '1'],
      [/cannot read the configuration: .*missing\.conf/, '-c', 'missing.conf'],
      [/flushDiskType=SOMETIMES/, '-c', file]
    ]
    for (const [message, ...options] of wrong) {
      await using broker = cli('broker', ...options)
      await broker.failsWith(message)
    }
  })

  it('takes a broker.conf of Apache, with warnings for what it does not know', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'broker.conf')
    const data = join(directory.path, 'store')
    await writeFile(file, `listenPort=0\nstorePathRootDir=${withEscapes(data)}\nbrokerName=from-file\nowner=shop\n`)
    await using broker = cli('broker', '--name-server-port', '0', '-c', file)
    const { nameServer } = await broker.untilServing()
    assert.ok(broker.stdout.includes(`data          ${data}\n`))
    assert.match(broker.stderr, /^warning: owner: no such setting\n/)
    await using send = cli('send', '-n', nameServer, '-t', 'Conf', 'x')
    assert.equal(await send.exited(), 0)
    assert.match(send.stdout, / from-file /)
  })

  it('goes on when nobody reads its output any more, and stops cleanly when the terminal is closed', async () => {
    using directory = new TemporaryDirectory()
    await using broker = cli('broker', ...ANY_PORTS, '--data', directory.path)
    const { nameServer } = await broker.untilServing()
    broker.stopReading()
    await using send = cli('send', '-n', nameServer, '-t', 'Unread', 'x')
    assert.equal(await send.exited(), 0, send.stderr)
    assert.equal(await broker.interrupt('SIGHUP'), 0, broker.stderr)
    assert.ok(!existsSync(join(directory.path, 'abort')))
    assert.doesNotMatch(broker.stderr, /Error/)
  })

  it('joins a name server that runs elsewhere', async () => {
    using directory = new TemporaryDirectory()
    await using namesrv = cli('namesrv', '--port', '0')
    const { nameServer } = await namesrv.untilServing()
    await using broker = cli('broker', '--port', '0', '--data', directory.path, '-n', nameServer)
    await broker.untilServing()
    assert.ok(broker.stdout.includes(`name server   ${nameServer} (external)\n`))
    await using send = cli('send', '-n', nameServer, '-t', 'Joined', 'x')
    assert.equal(await send.exited(), 0)
    assert.equal(await broker.interrupt(), 0)
    assert.equal(await namesrv.interrupt(), 0)
    assert.match(namesrv.stdout, /stopped: \d+ connections? closed\n$/)
  })

  it('has a name server that goes on without a reader too, until SIGHUP', async () => {
    await using namesrv = cli('namesrv', '--port', '0')
    await namesrv.untilServing()
    namesrv.stopReading()
    assert.equal(await namesrv.interrupt('SIGHUP'), 0)
    assert.equal(namesrv.stderr, '')
  })
})

describe('rocketmq-native', () => {
  it('repeats no secret that stands in the wrong place', async () => {
    const secret = 'wJalrXUtnFEMI+K7MDENG'
    const send = ['send', '-t', 'T', 'x']
    const wrong: [RegExp, string[], NodeJS.ProcessEnv?][] = [
      [/--name-server <list>' argument '.*host:port/, [...send, '-n', `http://alice:${secret}@localhost:9876`]],
      [/from env 'NAMESRV_ADDR' is invalid/, send, { NAMESRV_ADDR: `http://alice:${secret}@localhost:9876` }],
      [/--count <n>' argument 'wJalrXUtnFEM…' is invalid/, [...send, '--count', secret]],
      [/unknown option '--password'/, [...send, `--password=${secret}`]],
      [/credentials need both/, [...send, `--secret-key=${secret}`]],
      [/unknown command 'wJalrXUtnFEM…'/, [secret]],
      [/cannot read the configuration: ENOENT.* \(21 characters\)/, ['broker', '-c', secret]]
    ]
    for (const [message, commandArguments, env] of wrong) {
      await using child = new Cli(commandArguments, env)
      await child.failsWith(message)
      assert.ok(!child.stderr.includes(secret.slice(13)), child.stderr)
    }
  })
})

describe('rocketmq-native help', () => {
  it('prints the help of commands and of theirs', async () => {
    for (const names of [
      ['help', 'store', 'ls'],
      ['store', 'help', 'ls']
    ]) {
      await using help = cli(...names)
      assert.equal(await help.exited(), 0)
      assert.match(help.stdout, /^Usage: rocketmq-native store ls /)
    }
  })

  it('leaves quietly with its reader, as does all that is printed at once', async () => {
    const commands = ['broker', 'namesrv', 'send', 'consume', 'demo', 'store', 'help'].map(name => [name, '--help'])
    for (const names of [['--help'], ['--version'], ['help', 'store', 'ls'], ['store', 'cat', '-h'], ...commands]) {
      await using child = spawnCli(names)
      child.stopReading()
      assert.deepEqual([await child.exited(), child.stderr], [0, ''], names.join(' '))
    }
  })

  it('leaves with one line for commands that do not exist', async () => {
    for (const names of [
      ['help', 'nope'],
      ['store', 'help', 'nope'],
      ['help', 'store', 'nope']
    ]) {
      await using help = cli(...names)
      await help.failsWith(/unknown command 'nope'/)
    }
  })
})

describe('rocketmq-native send and consume', () => {
  const directory = new TemporaryDirectory()
  let broker: Cli
  let nameServer: string
  before(async () => {
    broker = cli('broker', ...ANY_PORTS, '--data', directory.path)
    nameServer = (await broker.untilServing()).nameServer
  })
  after(async () => {
    await broker[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  it('pass messages on, from the argument and from lines of standard input', async () => {
    await using argument = cli('send', '-n', nameServer, '-t', 'Pass', '--tags', 'A', '--keys', 'k', 'from argument')
    await using input = spawnCli(['send', '-n', nameServer, '-t', 'Pass'])
    input.stdin.end('line 1\n\nline 2')
    assert.deepEqual([await argument.exited(), await input.exited()], [0, 0])
    assert.match(argument.stdout, /^SEND_OK [0-9A-F]{32} \S+ \d+ \d+\n$/)
    await using consume = spawnCli([
      'consume',
      '-n',
      nameServer,
      '-t',
      'Pass',
      '-g',
      'pass',
      '--from-first',
      '--count',
      '3'
    ])
    assert.equal(await consume.exited(), 0)
    const bodies = consume.lines.map(line => line.replace(/^\S+ \S+:\d+@\d+ /, ''))
    assert.deepEqual(bodies.toSorted(), ['- line 1', '- line 2', 'A from argument'])
    assert.equal(consume.stderr, 'consumed 3 messages\n')
  })

  it('pass lines on as they were saved, and say where they are not in UTF-8', async () => {
    const saved = [Buffer.from('Müller\n', 'latin1'), Buffer.from('\ufeffMüller\r\n', 'utf16le')]
    const said: string[] = []
    for (const bytes of saved) {
      await using send = cli('send', '-n', nameServer, '-t', 'Saved')
      send.stdin.end(bytes)
      assert.equal(await send.exited(), 0, send.stderr)
      said.push(send.stderr)
    }
    assert.match(said[0]!, /^a line is not valid UTF-8 .* --encoding .*\n$/)
    assert.equal(said[1], '')
    const options = ['-t', 'Saved', '-g', 'saved', '--from-first', '--count', '2', '--json']
    await using consume = cli('consume', '-n', nameServer, ...options)
    assert.equal(await consume.exited(), 0)
    const bodies = consume.lines.map(line => JSON.parse(line) as Record<string, unknown>)
    const latin1 = Buffer.from('Müller', 'latin1').toString('base64')
    assert.deepEqual(new Set(bodies.map(({ body, bodyBase64 }) => body ?? bodyBase64)), new Set([latin1, 'Müller']))
  })

  it('let nothing of a message or an error steer the terminal, and JSON says the same all the same', async () => {
    const body = 'a\u001b[31m\u009b1m\u202eb\u2028c\td\u0085e😀'
    await using send = cli('send', '-n', nameServer, '-t', 'Steering', '--tags', '\u2066A', body)
    assert.equal(await send.exited(), 0, send.stderr)
    const options = ['-n', nameServer, '-t', 'Steering', '--from-first', '--count', '1']
    await using text = cli('consume', ...options, '-g', 'steering-text')
    await using json = cli('consume', ...options, '-g', 'steering-json', '--json')
    await using wrong = cli('consume', '-n', nameServer, '-t', 'a\u009bb\u202e')
    assert.deepEqual([await text.exited(), await json.exited(), await wrong.exited()], [0, 0, 1])
    const escaped = 'a\\u001b[31m\\u009b1m\\u202eb\\u2028c\\td\\u0085e😀'
    assert.ok(text.stdout.endsWith(` \\u2066A ${escaped}\n`), text.stdout)
    for (const printed of [text.stdout, json.stdout, wrong.stderr]) {
      assert.doesNotMatch(printed.trimEnd(), /[\p{Cc}\p{Zl}\p{Bidi_Control}]/u)
    }
    const message = JSON.parse(json.stdout) as { body: string; properties: Record<string, string> }
    assert.deepEqual([message.body, message.properties['TAGS']], [body, '\u2066A'])
  })

  it('refuse an argument that is not in UTF-8', async () => {
    // What Node.js makes of its bytes.
    await using send = cli('send', '-n', nameServer, '-t', 'Saved', 'M\ufffdller')
    await send.failsWith(/an argument is not valid UTF-8; use standard input/)
  })

  it('print JSON with all there is, and go on where the group ended', async () => {
    await using send = cli('send', '-n', nameServer, '-t', 'Json', '--count', '4', '--keys', 'k', 'über')
    assert.equal(await send.exited(), 0)
    const options = ['-n', nameServer, '-t', 'Json', '-g', 'json', '--from-first', '--count', '2', '--json']
    await using first = cli('consume', ...options)
    assert.equal(await first.exited(), 0)
    await using second = cli('consume', ...options)
    assert.equal(await second.exited(), 0)
    const messages = [...first.lines, ...second.lines].map(line => JSON.parse(line) as Record<string, unknown>)
    const sentIds = send.lines.map(line => line.split(' ')[1])
    assert.deepEqual(messages.map(message => message['msgId'] as string).toSorted(), sentIds.toSorted())
    assert.ok(messages.every(({ topic, body }) => topic === 'Json' && body === 'über'))
  })

  it('take the name servers of the environment as all clients do', async () => {
    await using send = new Cli(['send', '-t', 'Environment', 'x'], { NAMESRV_ADDR: `${nameServer};` })
    assert.equal(await send.exited(), 0, send.stderr)
  })

  it('say that the output cannot be written', { skip: !existsSync('/dev/full') && 'no /dev/full here' }, async () => {
    const full = openSync('/dev/full', 'w')
    await using send = spawnCli(['send', '-n', nameServer, '-t', 'Full', 'x'], {}, { output: full })
    closeSync(full)
    await send.failsWith(/cannot write the output: ENOSPC/)
  })

  it('leave with one line when no name server responds', async () => {
    await using send = cli('send', '-n', '127.0.0.1:1', '-t', 'Nobody', 'x')
    await send.failsWith(/no name server responds \(127\.0\.0\.1:1: cannot connect.* from the option --name-server:/)
    await using consume = cli('consume', '-n', '127.0.0.1:1', '-t', 'Nobody')
    await consume.failsWith(/no name server responds \(127\.0\.0\.1:1: cannot connect/)
    await using topics = spawnCli(['topics', 'ls'], { NAMESRV_ADDR: '127.0.0.1:1' })
    await topics.failsWith(/from the environment variable NAMESRV_ADDR:/)
  })
})

describe('rocketmq-native demo', () => {
  it('sends, receives and checks every message on a server of its own', async () => {
    await using demo = cli('demo', '--messages', '20000', '--bytes', '100', '--window', '256', '--consumers', '3')
    assert.equal(await demo.exited(), 0, demo.stderr)
    assert.match(demo.stdout, /sent {7}20,000 in .* messages\/s/)
    assert.match(demo.stdout, /a send {5}p50 .* p99 .* p99\.9 .* max /)
    assert.match(
      demo.stdout,
      /OK: 20,000 messages sent, each of them received, every checksum valid, \d+ duplicates?\n$/
    )
  })

  it('takes the largest bodies that a broker takes', async () => {
    await using demo = cli('demo', '--messages', '8', '--bytes', '4194304', '--window', '4')
    assert.equal(await demo.exited(), 0, demo.stderr)
    assert.match(demo.stdout, /OK: 8 messages sent/)
  })

  it('leaves quietly with its reader, and takes its directory with it', async () => {
    using directory = new TemporaryDirectory()
    await using demo = new Cli(['demo', '--messages', '100000000'], { TMPDIR: directory.path })
    await demo.untilPrinted(/received [1-9]/)
    demo.stopReading()
    assert.equal(await demo.exited(), 0)
    assert.equal(demo.stderr, '')
    assert.deepEqual(readdirSync(directory.path), [])
  })

  it('stops at Ctrl-C and takes its directory with it', async () => {
    using directory = new TemporaryDirectory()
    await using demo = new Cli(['demo', '--messages', '100000000'], { TMPDIR: directory.path })
    await demo.untilPrinted(/received [1-9]/)
    assert.equal(await demo.interrupt(), 1)
    assert.match(demo.stdout, /interrupted: [\d,]+ messages sent, [\d,]+ messages received\n$/)
    assert.deepEqual(readdirSync(directory.path), [])
  })
})
