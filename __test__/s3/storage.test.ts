/** The requests and the lock of `S3Storage`, on a real server behind a proxy that causes faults. */
import assert from 'node:assert/strict'
import { createHash, randomBytes, randomUUID } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { S3Storage } from '../../ts/backup/s3/storage.js'
import { type Content, MissingFile, type Storage } from '../../ts/backup/storage.js'
import { until } from '../support/until.js'
import { type Fault, S3Proxy, type S3Request, SLOW_DOWN } from './helpers/proxy.js'
import { BUCKET, Seaweed, envOf } from './helpers/seaweed.js'

let seaweed: Seaweed
let opening: Promise<unknown> = Promise.resolve()

function contentOf(...parts: Buffer[]): Content {
  return { parts, sha256: createHash('sha256').update(Buffer.concat(parts)).digest('hex') }
}

const SMALL = contentOf(Buffer.from('small'))

/** The environment is that of the whole process, so only one storage opens at a time. */
function openAt(endpoint: string, prefix: string, onNotice: (text: string) => void): Promise<S3Storage> {
  const opened = opening.then(() => {
    Object.assign(process.env, envOf(endpoint))
    return S3Storage.open(`s3://${BUCKET}/${prefix}`, onNotice)
  })
  opening = opened
  return opened
}

/** A storage behind a proxy of its own. */
async function open(prefix: string = randomUUID()) {
  const proxy = await S3Proxy.start(seaweed.endpoint)
  const notices: string[] = []
  const storage = await openAt(proxy.endpoint, prefix, text => notices.push(text))
  return {
    storage,
    proxy,
    prefix,
    notices,
    locks: () => seaweed.keys(`${prefix}/locks/`),
    [Symbol.dispose]() {
      storage[Symbol.dispose]()
      proxy[Symbol.dispose]()
    }
  }
}

async function namesIn(storage: Storage, folder: string): Promise<string[]> {
  const names = []
  for await (const { name } of storage.list(folder)) names.push(name)
  return names.toSorted()
}

/** The next requests that are not for the lock get these faults. */
function causeFaults(proxy: S3Proxy, ...faults: Fault[]): void {
  proxy.faultOf = ({ isForLock }) => (isForLock ? undefined : faults.shift())
}

const isForWrongRegion = ({ headers }: S3Request): boolean => !headers.authorization!.includes('/eu-west-3/')

// Several of them wait for timeouts of half a minute.
describe('a storage on S3', { concurrency: true }, () => {
  before(async () => {
    process.setMaxListeners(0)
    seaweed = await Seaweed.start()
  })
  after(() => seaweed[Symbol.asyncDispose]())

  it('puts, lists, reads and removes files, whatever their names and its prefix hold', async () => {
    using at = await open(`${randomUUID()}/a b+c%20/备份`)
    const { storage } = at
    const parts = [randomBytes(700_000), Buffer.alloc(0), randomBytes(5)]
    const whole = Buffer.concat(parts)
    const name = 'brokers/a%2Eb/log/0.1'
    await storage.exclusively(async () => {
      await storage.put(name, contentOf(...parts))
      for (const other of ['brokers/empty', 'brokers2/x', 'gone']) await storage.put(other, contentOf())
      await storage.remove('gone')
      await storage.remove('gone')
    })
    assert.deepEqual(await seaweed.get(`${at.prefix}/${name}`), whole)
    assert.deepEqual(await namesIn(storage, 'brokers'), [name, 'brokers/empty'])
    assert.deepEqual(await namesIn(storage, ''), [name, 'brokers/empty', 'brokers2/x'])
    assert.deepEqual(await namesIn(storage, 'absent'), [])
    assert.deepEqual(await buffer(storage.read(name)), whole)
    assert.equal((await buffer(storage.read('brokers/empty'))).length, 0)
    for (const [start, end] of [
      [0, 1],
      [9, 9],
      [699_990, 800_000],
      [800_000, 800_001]
    ] as const)
      assert.deepEqual(await buffer(storage.read(name, { start, end })), whole.subarray(start, end))
    await assert.rejects(buffer(storage.read('gone')), MissingFile)
    await assert.rejects(storage.put('late', SMALL), /has been released/)
  })

  it('sends nothing that other providers refuse, and signs the hash of the content', async () => {
    using at = await open()
    await at.storage.exclusively(() => at.storage.put('file', SMALL))
    await buffer(at.storage.read('file'))
    const sent = new Set(at.proxy.requests.flatMap(({ headers }) => Object.keys(headers)))
    assert.doesNotMatch([...sent].join(' '), /checksum|trailer|encoding|\bif-|expect/)
    const { headers } = at.proxy.requests.find(({ key }) => key.endsWith('/file'))!
    assert.equal(headers['content-md5'], createHash('md5').update('small').digest('base64'))
    assert.equal(headers['x-amz-content-sha256'], SMALL.sha256)
  })

  it('lists more than a thousand files, and takes nothing else for a listing', async () => {
    using at = await open()
    const names = Array.from({ length: 1_003 }, (_, index) => `f/${index % 7}/${index}`).toSorted()
    for (const name of names) await seaweed.put(`${at.prefix}/${name}`, Buffer.alloc(0))
    using storage = await openAt(seaweed.endpoint, at.prefix, assert.fail)
    assert.deepEqual(await namesIn(storage, 'f'), names)

    for (const body of ['<html><p>Hello</p></html>', '<L><IsTruncated>true</IsTruncated></L>']) {
      causeFaults(at.proxy, { status: 200, body })
      await assert.rejects(namesIn(at.storage, 'f'), /no valid listing/)
    }
  })

  it('repeats each request after a 503, a page of a gateway and cut connections', async () => {
    using at = await open()
    const { storage, proxy } = at
    const faults = [SLOW_DOWN, { status: 502, body: '<html><hr>Bad Gateway' }, 'cut request', 'cut response'] as const
    const content = contentOf(randomBytes(5_000_000))
    await storage.exclusively(async () => {
      causeFaults(proxy, ...faults)
      await storage.put('a/file', content)
      causeFaults(proxy, ...faults)
      assert.deepEqual(await namesIn(storage, 'a'), ['a/file'])
      causeFaults(proxy, ...faults)
      assert.deepEqual(await buffer(storage.read('a/file')), content.parts[0])
      causeFaults(proxy, ...faults)
      await storage.remove('a/file')
    })
    assert.deepEqual(await seaweed.keys(at.prefix), [])
  })

  it('resumes a download where it was cut, unless the file has been replaced', async () => {
    using at = await open()
    const bytes = randomBytes(1_000_000)
    await seaweed.put(`${at.prefix}/file`, bytes)
    causeFaults(at.proxy, 'cut response', 'cut response')
    assert.deepEqual(await buffer(at.storage.read('file', { start: 10, end: 900_000 })), bytes.subarray(10, 900_000))
    assert.match(at.proxy.requests.at(-1)!.headers.range!, /^bytes=\d{5,}-899999$/)

    at.proxy.faultOf = async ({ headers }) => {
      if (headers.range === undefined) return 'cut response'
      await seaweed.put(`${at.prefix}/file`, randomBytes(1_000_000))
      return undefined
    }
    await assert.rejects(buffer(at.storage.read('file')), /replaced during the download/)
  })

  for (const action of ['put', 'get'])
    it(`repeats a ${action} that stalls, and keeps its lock for longer than that`, async () => {
      using at = await open()
      const content = contentOf(randomBytes(100_000))
      const faults: Fault[] = ['stall response']
      at.proxy.faultOf = request => (request.action === action && !request.isForLock ? faults.pop() : undefined)
      await at.storage.exclusively(async () => {
        await at.storage.put('file', content)
        assert.deepEqual(await buffer(at.storage.read('file')), content.parts[0])
        await at.storage.remove('file')
      })
      assert.deepEqual(faults, [])
    })

  it('gives up a server that keeps failing', async () => {
    using at = await open()
    at.proxy.faultOf = () => SLOW_DOWN
    await assert.rejects(buffer(at.storage.read('file')), /cannot read s3:.*\/file: .* 503 \(SlowDown\); try again/)
  })

  for (const refusal of [
    { status: 301, code: 'PermanentRedirect', headers: { 'x-amz-bucket-region': 'eu-west-3' } },
    { status: 400, body: '<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-3</Region></Error>' }
  ])
    it(`learns the region of the bucket from a ${refusal.status}, once`, async () => {
      using at = await open()
      at.proxy.faultOf = request => (isForWrongRegion(request) ? refusal : undefined)
      await at.storage.exclusively(() => at.storage.put('file', SMALL))
      assert.equal(at.proxy.requests.filter(isForWrongRegion).length, 1)
    })

  it('lets one of several that start together write, and tells the others', async () => {
    using first = await open()
    using second = await open(first.prefix)
    using third = await open(first.prefix)
    const all = [first, second, third]
    // All locks are there before any is listed.
    let puts = 0
    const arePut = until('all have put their locks', () => puts >= all.length)
    for (const { proxy } of all)
      proxy.faultOf = async ({ action }) => {
        if (action !== 'list') return undefined
        puts++
        await arePut
        return undefined
      }
    const refusals: string[] = []
    let writers = 0
    const write = async (): Promise<void> => {
      writers++
      await until('the others have given up', () => refusals.length === 2 || writers > 1)
    }
    await Promise.all(all.map(({ storage }) => storage.exclusively(write).catch(error => refusals.push(error.message))))
    assert.equal(writers, 1)
    for (const refusal of refusals) assert.match(refusal, /^another backup is being written to s3:/)
    assert.deepEqual(await first.locks(), [])
  })

  it('writes nothing more once its lock has been removed', async () => {
    using at = await open()
    await at.storage.exclusively(async () => {
      await seaweed.remove((await at.locks())[0]!)
      const refusal = await until('a put fails', () => at.storage.put('file', SMALL).catch(String), { everyMs: 500 })
      assert.match(refusal as string, /has lost its lock .*: somebody has removed it/)
      await assert.rejects(at.storage.remove('file'), /has lost its lock/)
    })
    assert.deepEqual(await seaweed.keys(at.prefix), [`${at.prefix}/file`])
  })

  it('has stopped repeating a removal when its lock, which it cannot renew, goes to another run', async () => {
    using cutOff = await open()
    using next = await open(cutOff.prefix)
    let isLost = false
    let successor: Promise<void> | undefined
    await cutOff.storage.exclusively(async () => {
      cutOff.proxy.faultOf = () => SLOW_DOWN
      successor = next.storage.exclusively(async () => assert.ok(isLost))
      await assert.rejects(cutOff.storage.remove('file'), /has lost its lock .*: it was not renewed for 20 s/)
      isLost = true
    })
    await successor
    assert.match(cutOff.notices.join('\n'), /^warning: the next backup may wait 30 s for this lock: cannot remove/)
    assert.match(next.notices.join('\n'), /^waiting \d+ s for the lock of an interrupted backup to expire: \S+$/)
    assert.deepEqual(await next.locks(), [])
  })
})
