/**
 * `backup`, `snapshots` and `restore` on a real S3 server: the table of tests that directories pass too, and S3's own
 * faults.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Commands, type Place, startSource, testBackupsIn } from '../support/checks/backup-table.js'
import { Cli, spawnCli } from '../support/cli.js'
import { copyPackage } from '../support/package-copy.js'
import { freePort } from '../support/ports.js'
import { repositoryRoot } from '../support/repository.js'
import { type Fault, S3Proxy, type S3Request, SLOW_DOWN } from './helpers/proxy.js'
import { BUCKET, READER, Seaweed, WRITER, envOf } from './helpers/seaweed.js'

const FAULTS: readonly Fault[] = [SLOW_DOWN, 'cut request', 'cut response']
const NEVER = new Promise<undefined>(() => undefined)

let seaweed: Seaweed

/** A prefix behind a proxy of its own. */
async function newPrefix(): Promise<Place & { readonly proxy: S3Proxy }> {
  const proxy = await S3Proxy.start(seaweed.endpoint)
  const prefix = `${randomUUID()}/mq/`
  return {
    proxy,
    location: `s3://${BUCKET}/${prefix}`,
    env: envOf(proxy.endpoint),
    names: async () => (await seaweed.keys(prefix)).map(key => key.slice(prefix.length)),
    read: name => seaweed.get(prefix + name),
    write: (name, bytes) => seaweed.put(prefix + name, bytes),
    remove: name => seaweed.remove(prefix + name),
    [Symbol.dispose]: () => proxy[Symbol.dispose]()
  }
}

/** Every fourth request fails, in each way in turn. */
async function newUnreliablePrefix(): Promise<Place> {
  const place = await newPrefix()
  let requests = 0
  place.proxy.faultOf = () => (++requests % 4 === 0 ? FAULTS[(requests / 4) % FAULTS.length] : undefined)
  return place
}

async function locksOf(place: Place): Promise<string[]> {
  return (await place.names()).filter(name => name.startsWith('locks/'))
}

const isChange = ({ action, isForLock }: S3Request): boolean => !isForLock && ['put', 'delete'].includes(action)

/** Resolves when a command has sent a request of that kind, which gets no response. */
function holdUp(proxy: S3Proxy, isHeld: (request: S3Request) => boolean): Promise<void> {
  return new Promise(resolve => {
    proxy.faultOf = request => {
      if (!isHeld(request)) return undefined
      resolve()
      return NEVER
    }
  })
}

describe('a backup on S3', { concurrency: 2 }, () => {
  before(async () => void (seaweed = await Seaweed.start()))
  after(() => seaweed[Symbol.asyncDispose]())

  describe('with 503s, cut connections and short pages', { concurrency: 2 }, () => testBackupsIn(newUnreliablePrefix))

  describe('and its own faults', { concurrency: 2 }, () => {
    it('waits for the lock of a paused run, which changes nothing when it goes on', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      await using source = await startSource()
      await source.send('a')
      // The snapshot is written alone. Of the files, which go side by side, one could be about to leave at the pause.
      const isWriting = holdUp(place.proxy, request => isChange(request) && request.key.includes('/snapshots/'))
      await using paused = at.start('backup', [...source.flags, '--keep', '0s'])
      await isWriting
      process.kill(paused.pid!, 'SIGSTOP')
      place.proxy.faultOf = () => undefined
      assert.match((await at.run('backup', source.flags)).stderr, /^waiting \d+ s for the lock of an interrupted/)

      const changes = place.proxy.requests.filter(isChange).length
      assert.equal(await paused.interrupt('SIGCONT'), 1)
      assert.match(paused.stderr, /has lost its lock .* this process was paused/)
      assert.equal(place.proxy.requests.filter(isChange).length, changes)
      assert.deepEqual(await locksOf(place), [])
      assert.deepEqual(await at.restored(), ['a'])
    })

    it('refuses a second run while the first lives, and releases its lock at a signal', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      await using source = await startSource()
      for (const [signal, exitCode] of [
        ['SIGINT', 130],
        ['SIGTERM', 143]
      ] as const) {
        const isWriting = holdUp(place.proxy, isChange)
        await using first = at.start('backup', source.flags)
        await isWriting
        if (signal === 'SIGINT') await at.fails('backup', source.flags, /another backup is being written to s3:/)
        assert.equal(await first.interrupt(signal), exitCode)
        assert.equal(first.stderr, '')
        assert.deepEqual(await locksOf(place), [])
      }
    })

    it('stays whole when a run that prunes is killed before any of its changes', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      await using source = await startSource()
      const sent = ['first']
      await source.send('first')
      await at.run('backup', source.flags)
      const killedAt = new Set<string>()
      for (let allowed = 0; ; allowed++) {
        sent.push(`round ${allowed}`)
        await source.send(sent.at(-1)!)
        let changes = 0
        const isHeld = holdUp(place.proxy, request => isChange(request) && ++changes > allowed)
        await using run = at.start('backup', [...source.flags, '--keep', '0s'])
        if ((await Promise.race([isHeld, run.exited()])) !== undefined) assert.fail(`it has ended: ${run.stderr}`)
        await run.interrupt('SIGKILL')
        const { action, key } = place.proxy.requests.findLast(isChange)!
        killedAt.add(`${action} ${key.includes('/snapshots/') ? 'snapshot' : 'file'}`)
        // Other tests wait for a lock to expire.
        for (const lock of await locksOf(place)) await place.remove(lock)
        await at.run('restore', ['--verify'])
        if (killedAt.has('delete file')) break
      }
      assert.deepEqual([...killedAt], ['put file', 'put snapshot', 'delete snapshot', 'delete file'])
      assert.deepEqual(await at.restored(), sent)
    })

    it('is restored with credentials that may only read', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      await using source = await startSource()
      await source.send('a')
      assert.match((await at.run('backup', source.flags)).stderr, /^backed up [^\n]+\n$/)
      const asReader = envOf(place.proxy.endpoint, READER)
      assert.deepEqual(await at.restored([], asReader), ['a'])
      await at.start('backup', source.flags, asReader).failsWith(/cannot write .* access is denied; .*s3:PutObject/)

      place.proxy.faultOf = ({ key }) =>
        key.includes('/log/') ? { status: 403, code: 'InvalidObjectState' } : undefined
      await at.fails('restore', ['--data', at.newPath()], /cannot read s3:.*\/log\/.* cold storage class; thaw/)
    })

    it('names a wrong setting and its remedy, and no secret', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      const { endpoint } = place.proxy
      const mistakes: [NodeJS.ProcessEnv, RegExp][] = [
        [{ AWS_ACCESS_KEY_ID: undefined }, /found no credentials .* set AWS_ACCESS_KEY_ID/],
        [{ AWS_ACCESS_KEY_ID: 'nobody' }, /does not know the access key/],
        [{ AWS_ACCESS_KEY_ID: 'writer\n' }, /the credentials have a line break/],
        [{ AWS_SECRET_ACCESS_KEY: 'secret-of-nobody' }, /the secret key is wrong/],
        [{ AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${await freePort()}` }, /to http:\S+ failed \(ECONNREFUSED\)/],
        [{ AWS_ENDPOINT_URL_S3: endpoint.replace('http', 'https') }, /does not speak TLS/],
        [{ AWS_ENDPOINT_URL_S3: endpoint.replace('//', '//me:secret-of-mine@') }, /a URL without credentials/],
        [{ AWS_REGION: 'eu west' }, /AWS_REGION is invalid/]
      ]
      for (const [env, message] of mistakes)
        assert.doesNotMatch(await at.fails('snapshots', [], message, env), /secret-of/)
      await new Cli(['snapshots', 's3://absent/mq'], place.env).failsWith(/the bucket does not exist; create it/)
      const withKeys = new Cli(['snapshots', `s3://writer:${WRITER.secretAccessKey}@${BUCKET}`], place.env)
      await withKeys.failsWith(/^(?!.*secret-of).*it has credentials/)
    })

    it('says what to install without the SDK, which a directory does not need', async () => {
      const place = await newPrefix()
      using at = new Commands(place)
      const copy = at.newPath()
      mkdirSync(join(copy, 'node_modules'), { recursive: true })
      copyPackage(copy)
      for (const name of ['cli-progress', 'commander', 'long', 'yaml'])
        symlinkSync(join(repositoryRoot(), 'node_modules', name), join(copy, 'node_modules', name))
      const list = (location: string) =>
        spawnCli(['snapshots', location], place.env, { program: join(copy, 'dist/cli/main.js') })
      await list(place.location).failsWith(/run "npm install @aws-sdk\/client-s3", with --global if/)
      assert.equal(await list(at.newPath()).exited(), 0)
    })
  })
})
