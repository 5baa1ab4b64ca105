import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPathStyle } from '../../../ts/backup/s3/client.js'
import { Lease, now } from '../../../ts/backup/s3/lease.js'
import { parseLocation } from '../../../ts/backup/s3/location.js'

describe('a location on S3', () => {
  it('has a bucket, and a prefix that is taken as it is written', () => {
    for (const url of ['s3://my.bucket', 's3://my.bucket/'])
      assert.deepEqual(parseLocation(url), { bucket: 'my.bucket', prefix: '' })
    for (const url of ['s3://bucket/a/b%2E', 's3://bucket/a/b%2E/'])
      assert.deepEqual(parseLocation(url), { bucket: 'bucket', prefix: 'a/b%2E/' })
  })

  it('is refused if it is malformed, without being repeated', () => {
    const paths = ['', '/a', 'b', 'key:hidden/@bucket', 'host:9000/bucket', 'bucket?key=hidden', 'bucket//a']
    for (const path of [...paths, 'bucket/a/../b', 'bucket/a\n', `bucket/${'a'.repeat(400)}`])
      assert.throws(() => parseLocation(`s3://${path}`), /^Error: the location must have the form(?!.*hidden)/, path)
  })

  it('has its bucket in the host name for the large providers and in the path elsewhere, unless the user chooses', () => {
    assert.equal(isPathStyle(undefined, undefined), false)
    for (const host of [
      's3.cn-north-1.amazonaws.com.cn',
      'oss-cn-hangzhou.aliyuncs.com',
      'cos.ap-beijing.myqcloud.com'
    ])
      assert.equal(isPathStyle(new URL(`https://${host}`), undefined), false, host)
    for (const host of ['minio:9000', 'minio.storage.svc', '127.0.0.1:9000', '[::1]'])
      assert.equal(isPathStyle(new URL(`http://${host}`), ''), true, host)
    assert.equal(isPathStyle(undefined, 'path'), true)
    assert.equal(isPathStyle(new URL('http://minio'), 'virtual'), false)
    assert.throws(() => isPathStyle(undefined, 'host'), /must be path or virtual/)
  })
})

describe("the lease of a bucket's lock", () => {
  for (const clock of [Date, performance])
    it(`ends for good when ${clock === Date ? 'the wall' : 'the monotonic'} clock alone has passed it`, t => {
      const lease = new Lease(now(), 60_000, new Error('expired'))
      lease.check()
      const later = clock.now() + 60_000
      const { mock } = t.mock.method(clock, 'now', () => later)
      assert.throws(() => lease.extend(now()), /expired/)
      mock.restore()
      assert.throws(() => lease.check(), /expired/)
      assert.ok(lease.signal.aborted)
    })
})
