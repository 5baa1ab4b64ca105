import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Login } from '../../../ts/console/login.js'

const basic = (text: string): string => `Basic ${Buffer.from(text).toString('base64')}`

it('an outdated password that is repeated locks nobody out', () => {
  const login = new Login('ops', 'new')
  for (let i = 0; i < 20; i++) assert.equal(login.check(basic('ops:old'), 'a', 0), 'refused')
  assert.equal(login.check(basic('ops:new'), 'a', 1), 'accepted')
})

it('ten different wrong passwords lock one address out for a minute', () => {
  const login = new Login('ops', 'pä:ss')
  const right = basic('ops:pä:ss')
  for (let i = 0; i < 20; i++) assert.equal(login.check(undefined, 'a', 0), 'refused')
  for (let i = 0; i < 10; i++) assert.equal(login.check(basic(`ops:wrong-${i}`), 'a', 0), 'refused')
  assert.equal(login.check(right, 'a', 1), 'throttled')
  assert.equal(login.check(right, 'b', 1), 'accepted')
  assert.equal(login.check(right, 'a', 60_000), 'accepted')
})
