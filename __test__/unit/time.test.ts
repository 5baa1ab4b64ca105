import assert from 'node:assert/strict'
import { afterEach, describe, it } from 'node:test'
import { parsePeriod, parseTime, parseTimeOfDay } from '../../ts/time.js'

const { TZ } = process.env
afterEach(() => {
  if (TZ === undefined) delete process.env.TZ
  else process.env.TZ = TZ
})

const isoOf = (ms: number | undefined) => (ms === undefined ? undefined : new Date(ms).toISOString().slice(0, 16))

describe('a time in a text', () => {
  for (const [zone, text, utc] of [
    ['Asia/Shanghai', '2027-01-31T10:30', '2027-01-31T02:30'],
    ['Asia/Shanghai', '2027-1-31 9:30', '2027-01-31T01:30'],
    ['Asia/Shanghai', '2027-01-31', '2027-01-30T16:00'],
    ['Asia/Shanghai', '20270131103000', '2027-01-31T02:30'],
    ['Asia/Shanghai', '2027-01-31#10:30:00:000', '2027-01-31T02:30'],
    ['Asia/Shanghai', '2027-01-31 10:30:00 UTC', '2027-01-31T10:30'],
    ['Asia/Shanghai', '2027-01-31 10:30:00 -0600', '2027-01-31T16:30'],
    ['Asia/Shanghai', '2027-01-31T10:30[Europe/Berlin]', '2027-01-31T09:30'],
    ['Asia/Shanghai', '2027-01-31T10:30+08:00[Europe/Berlin]', undefined],
    ['Asia/Shanghai', '2027-01-31 10:30:00 CST', undefined],
    ['Asia/Shanghai', '2027-02-31', undefined],
    ['Asia/Shanghai', '2027-01-31T10-05', undefined],
    ['CST-8', '2027-01-31T10:30', '2027-01-31T02:30'],
    ['Europe/Berlin', '2027-03-28T02:30', undefined],
    ['Europe/Berlin', '2027-03-28T03:30', '2027-03-28T01:30'],
    ['Europe/Berlin', '2027-10-31T02:30', undefined],
    ['Europe/Berlin', '2027-10-31T02:30+01:00', '2027-10-31T01:30'],
    // That day begins at 01:00.
    ['America/Santiago', '2026-09-06', '2026-09-06T04:00']
  ]) {
    it(`${text} in ${zone} is ${utc ?? 'refused'}`, { skip: zone === 'CST-8' && process.platform === 'win32' }, () => {
      process.env.TZ = zone
      assert.equal(isoOf(parseTime(text!)), utc)
    })
  }

  it('may be a time of day, unless the clock has shown that twice', () => {
    process.env.TZ = 'Europe/Berlin'
    const nowMs = Date.parse('2027-10-31T08:00Z')
    const times = ['1:30', '02:30', '10:30'].map(text => isoOf(parseTimeOfDay(text, nowMs)))
    assert.deepEqual(times, ['2027-10-30T23:30', undefined, '2027-10-30T08:30'])
  })

  it('may be a period, which has the length that the local clock gives it', () => {
    process.env.TZ = 'Europe/Berlin'
    const periods = ['2027-10-31', '2027-10-31T02', '2027-03-28T02', '2027-02'].map(text => parsePeriod(text)!)
    assert.deepEqual(
      periods.map(({ fromMs, toMs }) => (toMs + 1 - fromMs) / 3_600_000),
      [25, 2, 0, 28 * 24]
    )
  })
})
