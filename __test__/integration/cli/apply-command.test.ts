/** `rocketmq-native apply` and `describe`. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { DeclarationFile } from '../../../ts/cli/admin/declaration-file.js'
import { Cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'

describe('a declaration file', () => {
  let setup: Awaited<ReturnType<typeof setUpSecured>>
  let directory: TemporaryDirectory
  before(async () => void ([setup, directory] = [await setUpSecured([]), new TemporaryDirectory()]))
  after(async () => {
    await setup[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  function saved(content: string | Buffer, name = 'cluster.yaml'): string {
    writeFileSync(join(directory.path, name), content)
    return join(directory.path, name)
  }

  async function run(words: string[], input = '') {
    const { accessKey, secretKey } = keyOf('root')
    const env = { NAMESRV_ADDR: setup.namesrvAddr, ROCKETMQ_ACCESS_KEY: accessKey, ROCKETMQ_SECRET_KEY: secretKey }
    await using command = new Cli(words, { ...env, SHOP_PASSWORD: 'from the environment' })
    command.stdin.end(input)
    return { code: await command.exited(), lines: command.lines, stderr: command.stderr.trim() }
  }

  const plan = async (content: string | Buffer) =>
    (await DeclarationFile.read(saved(content), process)).use(declaration =>
      setup.admin.apply(declaration, { dryRun: true })
    )

  it('is planned, applied, described, and deleted from only on request', async () => {
    mkdirSync(join(directory.path, 'secrets'))
    saved('\ufefffrom a file\r\n', 'secrets/bank')
    const file = saved(`
topics:
  'no': { queues: 2 }
users:
  shop: { password: { env: SHOP_PASSWORD } }
  bank: { password: { file: secrets/bank } }
schedules:
  odd: { everyMs: 3600000, message: { topic: 'no', body: "a\\tb\\n\\u202e 010" } }
`)
    const planned = await run(['apply', file, '--dry-run'])
    assert.deepEqual(planned.lines.slice(0, 4), [
      'create user shop',
      'create user bank',
      'create topic no',
      '  readQueueNums: 2'
    ])
    assert.equal(planned.stderr, 'would make 4 changes; nothing was changed')
    assert.deepEqual(await run(['apply', file]), { ...planned, stderr: 'made 4 changes' })
    assert.equal(await setup.admin.access.hasPassword('shop', 'from the environment'), true)
    assert.equal(await setup.admin.access.hasPassword('bank', 'from a file'), true)

    const described = (await run(['describe'])).lines.join('\n')
    assert.match(described, /^topics:\n {2}"no":\n {4}queues: 2\nusers:/)
    assert.doesNotMatch(described, /password/)
    assert.deepEqual(await run(['apply', '-'], described), { code: 0, lines: [], stderr: 'nothing to change' })

    const gone = '{ "users": {\n\t"bank": { "absent": true } } }'
    assert.deepEqual(await run(['apply', '-'], gone), {
      code: 1,
      lines: [],
      stderr:
        'rocketmq-native: standard input:2: users.bank: to delete user bank needs --allow-deletions: its clients lose their access'
    })
    const { lines } = await run(['apply', '-', '--allow-deletions', '--json'], gone)
    assert.equal(JSON.parse(lines[0]!).action, 'delete')
  })

  it('means the same however it was saved, and with anchors', async () => {
    const text = '# Größe\ntopics:\n  2024: &usual\n    queues: 3\n  __proto__:\n    <<: *usual\ngroups:\n  on:\n'
    const expected = await plan(text)
    assert.deepEqual(
      expected.map(({ name, settings }) => [name, settings.length]),
      [
        ['2024', 2],
        ['__proto__', 2],
        ['on', 0]
      ]
    )
    const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le')
    const others = [
      `\ufeff${text}`,
      text.replaceAll('\n', '\r\n'),
      text.replaceAll('\n', '\r'),
      utf16,
      Buffer.from(utf16).swap16()
    ]
    for (const other of others) assert.deepEqual(await plan(other), expected)
  })

  for (const [text, line, cause] of [
    ['topics:\n  A:\n    queus: 8', 3, /topics\.A\.queus: this field is unknown; did you mean queues\?/],
    ['topics:\n  A:\n    perm: 6\n    queues: 0', 4, /must be a whole number from 1/],
    ['topics:\n  A:\n    retentionMs: 7d', 3, /without quotes, separators or a unit/],
    ['topics:\n  A:\n    queues: 010', 3, /without leading zeros/],
    ['topics:\n  A:\n    liteExpirationMs: 60000', 3, /its message\.type is not LITE/],
    ['topics:\n  A: {}\n  not.valid: {}', 3, /illegal characters/],
    ['topics:\n  A: {}\n  A: {}', 3, /this name occurs twice/],
    ['topics:\n  - A', 1, /and is a list/],
    ['topics:\n\tA: {}', 2, /not with tabs/],
    ['topics:\n  A:\n    absent: true\n    queues: 1', 4, /cannot have settings/],
    ['groups:\n  g:\n    consumeEnable: no', 3, /true or false/],
    ['groups:\n  g:\n    maxInFlight: 0', 3, /from 1 to 1000000/],
    ['users:\n  u:\n    password: hunter2', 3, /must not contain a password/],
    ['users:\n  u:\n    password: "hunter2', 3, /a quote, bracket, comma or colon is missing/],
    ['users:\n  u:\n    password: { env: NOT_THERE }', 3, /variable NOT_THERE is not set/],
    ['users:\n  u:\n    password: { env: hunter2 }', 3, /variable that it names is not set/],
    ['users:\n  u: { password:hunter2 }', 2, /users\.u\.password…: this field is unknown/],
    ['topics:\n  A:\n    retentionMs:\n---\n', 3, /it has no value; write null to remove it/],
    ['topics:\n  A:\n    readQueueNums: 2', 3, /8 queues would be written and 2 read/],
    ['groups:\n  g:\n    liteParent: Chat', 3, /topic Chat will not exist/],
    [
      'schedules:\n  s:\n    everyMs: 1000\n    message:\n      body: x\n      topic: Typo',
      6,
      /topic Typo will not exist/
    ],
    [
      'users:\n  root:\n    policies:\n      - resource: "*"\n        actions:\n          - Pub\n          - Send',
      7,
      /one of All, Pub/
    ],
    ['quotas:\n  topics:\n    A:\n      maxTopics: 1', 4, /the quota of a topic has no/],
    ['schedules:\n  s:\n    cron: */5 * * * *', 3, /in quotes/],
    ['schedules:\n  s:\n    everyMs: 1000\n    message:\n      topic: A\n      body: 1', 6, /put it in quotes/],
    ['topics: {}\n---\ngroups: {}', 2, /a second document/],
    ['# nothing', 1, /it is empty/]
  ] as const) {
    it(`names the line of a mistake: ${cause.source}`, async () => {
      const { message } = await plan(text).then(
        () => assert.fail('it was accepted'),
        error => error
      )
      assert.match(message, new RegExp(`cluster\\.yaml:${line}: `))
      assert.match(message, cause)
      assert.doesNotMatch(message, /hunter2/)
    })
  }

  it('names the line of a change that the broker refuses, after printing those that it has made', async () => {
    const file = saved(
      'topics:\n  Early:\nschedules:\n  wrong:\n    cron: 61 * * * *\n    message: { topic: Early, body: x }'
    )
    const { code, lines, stderr } = await run(['apply', file])
    assert.deepEqual([code, lines], [1, ['create topic Early']])
    assert.match(stderr, /cluster\.yaml:4: schedules\.wrong: .* rejected the request/)
  })
})
