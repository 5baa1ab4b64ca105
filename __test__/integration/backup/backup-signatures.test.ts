/** What somebody can do to an encrypted backup with its public key, and backups from before there were signatures. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { cpSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Cli, cli, succeeds } from '../../support/cli.js'
import { sendTexts } from '../../support/clients/clients.js'
import { filesOf, open, paths, restoredBodies } from '../helpers/backups.js'

const topic = 'Orders'
const UNSIGNED = 'ROCKETMQ_BACKUP_UNSIGNED'

/** A server with one message, and its encrypted backup. */
async function setUp() {
  const at = paths()
  const source = await open({})
  const key = (await succeeds(['backup-key'])).stdout.trim()
  writeFileSync(at.other, key)
  const withKey = ['--key-file', at.other]
  await sendTexts(source.producer, topic, ['first'])
  await source.backUp(at.backup, ...withKey)
  const namesIn = (folder: string): string[] => [...filesOf(at.backup).keys()].filter(name => name.includes(folder))

  async function run(words: string[], env: NodeJS.ProcessEnv = {}) {
    const command = new Cli([...words, at.backup, ...withKey], env)
    return { code: await command.exited(), stdout: command.stdout, stderr: command.stderr.replaceAll(/\s+/g, ' ') }
  }

  return {
    at,
    source,
    withKey,
    namesIn,
    run,
    signatures: join(at.backup, 'signatures'),
    async listed(env?: NodeJS.ProcessEnv) {
      const { stdout, stderr } = await run(['snapshots', '--json'], env)
      const rows = JSON.parse(stdout) as { snapshot: string }[]
      return { numbers: rows.map(({ snapshot }) => Number.parseInt(snapshot)), stderr }
    },
    /**
     * Adds a file like an existing one, which is encrypted to the public key. The test reads the model with the key.
     */
    async forge(model: string, change: (name: string) => string, edit = (plain: Buffer) => plain): Promise<string> {
      const age = await import('age-encryption')
      const [encrypter, decrypter] = [new age.Encrypter(), new age.Decrypter()]
      encrypter.addRecipient(await age.identityToRecipient(key))
      decrypter.addIdentity(key)
      const plain = Buffer.from(await decrypter.decrypt(readFileSync(join(at.backup, model))))
      const forged = await encrypter.encrypt(edit(plain))
      const name = change(model).replace(/[\da-f]{64}$/, createHash('sha256').update(forged).digest('hex'))
      writeFileSync(join(at.backup, name), forged)
      return name
    },
    async [Symbol.asyncDispose]() {
      await source[Symbol.asyncDispose]()
      at[Symbol.dispose]()
    }
  }
}

const asNinth = (name: string): string => name.replace('0000001', '0000009')

describe('an encrypted backup', () => {
  it('does not count a snapshot that was written with the public key, and no later backup signs it', async () => {
    await using place = await setUp()
    await place.forge(place.namesIn('snapshots')[0]!, asNinth)
    const restore = await place.run(['restore', '--snapshot', '9', '--data', place.at.data])
    assert.equal(restore.code, 1)
    assert.match(restore.stderr, /0000009\S+ is not signed with the key/)
    await place.source.backUp(place.at.backup, ...place.withKey)
    assert.deepEqual((await place.listed()).numbers, [1, 10])
  })

  it('fails the verification of a day whose newest snapshot is unsigned, and never advises deleting that', async () => {
    await using place = await setUp()
    const forged = await place.forge(place.namesIn('snapshots')[0]!, asNinth)
    const day = /\d{4}-\d\d-\d\d/.exec(forged)![0]
    for (const words of [['--verify', '--snapshot', day], ['--verify'], ['--data', place.at.data]]) {
      const { code, stderr } = await place.run(['restore', ...words], { TZ: 'UTC' })
      assert.equal(code, words[0] === '--verify' ? 1 : 0)
      assert.match(stderr, /0000009\S+ is not signed with the key.*UNSIGNED=accept/)
      assert.doesNotMatch(stderr, /delete|forget-incomplete/)
    }
    const older = await place.run(['restore', '--verify', '--snapshot', '1'])
    assert.equal(older.code, 0)
    assert.match(older.stderr, /warning: \S+0000009/)
  })

  it('numbers its next snapshot whatever the refused ones are called', async () => {
    await using place = await setUp()
    const [real] = place.namesIn('snapshots')
    for (const number of ['copy-0000001', '9'.repeat(30)])
      cpSync(join(place.at.backup, real!), join(place.at.backup, real!.replace('0000001', number)))
    assert.match((await place.source.backUp(place.at.backup, ...place.withKey)).stdout, /^0000002-/)
  })

  it('works beside a plain snapshot, while a key for a plain place is an error', async () => {
    await using place = await setUp()
    await place.source.backUp(place.at.data)
    await cli('snapshots', place.at.data, ...place.withKey).failsWith(/not encrypted.*Leave the key out/)
    cpSync(join(place.at.data, 'snapshots'), join(place.at.backup, 'snapshots'), { recursive: true })
    const { stderr } = await place.source.backUp(place.at.backup, ...place.withKey)
    assert.match(stderr, /warning: .* is not encrypted.*move it elsewhere/)
    assert.deepEqual(await restoredBodies(place.at.backup, topic, ...place.withKey), ['first'])
    await cli('snapshots', place.at.backup).failsWith(/is encrypted; name its key/)
  })

  it('of release 0.6.0 counts once it can be read, although it could not when the place was signed', async () => {
    await using place = await setUp()
    const [oldKey, currentKey] = [readFileSync(place.at.other, 'utf8'), (await succeeds(['backup-key'])).stdout]
    writeFileSync(place.at.other, currentKey + oldKey)
    for (const _ of [2, 3]) await place.source.backUp(place.at.backup, ...place.withKey)
    rmSync(place.signatures, { recursive: true })
    const second = join(place.at.backup, place.namesIn('snapshots')[1]!)
    renameSync(second, place.at.data)
    writeFileSync(second, 'damaged')
    writeFileSync(place.at.other, currentKey)
    await place.source.backUp(place.at.backup, ...place.withKey)

    writeFileSync(place.at.other, currentKey + oldKey)
    renameSync(place.at.data, second)
    assert.deepEqual(await place.listed(), { numbers: [1, 2, 3, 4], stderr: '' })
  })

  it('does not reuse a file that was put in the place of a real one', async () => {
    await using place = await setUp()
    const [real] = place.namesIn('log')
    await place.forge(real!, String, plain => plain.fill(0))
    rmSync(join(place.at.backup, real!))
    await place.source.backUp(place.at.backup, ...place.withKey)
    assert.deepEqual(await restoredBodies(place.at.backup, topic, ...place.withKey), ['first'])
  })

  it('reuses the files of a run that was killed before its snapshot', async () => {
    await using place = await setUp()
    const before = place.namesIn('log')
    rmSync(join(place.at.backup, 'snapshots'), { recursive: true })
    await place.source.backUp(place.at.backup, ...place.withKey)
    assert.deepEqual(place.namesIn('log'), before)
  })

  it('of release 0.6.0 restores with a warning, until the next backup signs it and reuses its files', async () => {
    await using place = await setUp()
    rmSync(place.signatures, { recursive: true })
    const before = place.namesIn('log')
    assert.match((await place.listed()).stderr, /warning: .* has snapshots without a signature/)
    assert.deepEqual(await restoredBodies(place.at.backup, topic, ...place.withKey), ['first'])
    assert.deepEqual((await place.listed({ [UNSIGNED]: 'refuse' })).numbers, [])

    await place.source.backUp(place.at.backup, ...place.withKey)
    assert.deepEqual(await place.listed({ [UNSIGNED]: 'refuse' }), { numbers: [1, 2], stderr: '' })
    await place.source.backUp(place.at.backup, ...place.withKey)
    assert.deepEqual(place.namesIn('log'), before)
    await place.forge(place.namesIn('snapshots')[0]!, asNinth)
    assert.deepEqual((await place.listed()).numbers, [1, 2, 3])
  })

  it('takes an unsigned snapshot beside signed ones only if the operator says so', async () => {
    await using place = await setUp()
    const backUp = ['backup', '-n', place.source.server.nameServerAddress]
    cpSync(place.signatures, place.at.data, { recursive: true })
    await place.run(backUp)
    rmSync(place.signatures, { recursive: true })
    cpSync(place.at.data, place.signatures, { recursive: true })
    assert.deepEqual((await place.listed()).numbers, [1])
    assert.match((await place.run(backUp, { [UNSIGNED]: 'yes' })).stderr, /must be accept or refuse/)
    const { stderr } = await place.run(backUp, { [UNSIGNED]: 'accept' })
    assert.match(stderr, /without a signature, which are accepted because of \S+ 0000002-[\w-]+\. /)
    assert.doesNotMatch(stderr, /removed its signatures/)
    assert.deepEqual(await place.listed(), { numbers: [1, 2, 3], stderr: '' })
  })

  it('loses the signatures of the files that --keep removes', async () => {
    await using place = await setUp()
    await sendTexts(place.source.producer, topic, ['second'])
    await place.source.backUp(place.at.backup, ...place.withKey, '--keep', '0s')
    // One more says that all files are signed.
    assert.deepEqual(
      [place.namesIn('snapshots').length, readdirSync(place.signatures).length],
      [1, place.namesIn('').length + 1]
    )
  })
})
