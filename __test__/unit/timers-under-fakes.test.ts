import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { it } from 'node:test'

/** Runs a program with `afterMicrotasks` in a new process, and returns what it has printed. */
function run(before: string, program: string): string {
  const load = `const { afterMicrotasks } = require(${JSON.stringify(require.resolve('../../ts/timers.js'))})`
  const print = `const print = text => require('node:fs').writeSync(1, text)`
  return execFileSync(process.execPath, ['-e', [before, load, print, program].join('\n')], { encoding: 'utf8' })
}

it('a task after the microtasks runs once, behind nested ones and before the next turn', () => {
  const program = `setImmediate(print, 'c'); afterMicrotasks(() => print('b')); Promise.resolve().then().then().then(() => print('a'))`
  assert.equal(run('', program), 'abc')
})

it('a task after the microtasks runs although fake timers replaced nextTick before the package was loaded', () => {
  assert.equal(run('process.nextTick = () => {}', `afterMicrotasks(() => print('ran'))`), 'ran')
})

it('a task after the microtasks runs although fake timers replaced setImmediate too', () => {
  const fakes = `require('node:timers').setImmediate = setImmediate = process.nextTick = () => {}`
  assert.equal(run(fakes, `afterMicrotasks(() => print('ran'))`), 'ran')
})

it('the event loop survives uncaught exceptions in the ticks around a task', () => {
  const program = `
    process.on('uncaughtException', error => error.message === 'expected' || process.exit(1))
    const failSoon = () => process.nextTick(() => { throw new Error('expected') })
    setTimeout(() => {
      setImmediate(() => {})
      afterMicrotasks(() => print('ran'))
      failSoon()
      failSoon()
      Promise.resolve().then(failSoon)
    })`
  assert.equal(run('', program), 'ran')
})
