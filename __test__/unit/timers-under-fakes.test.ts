import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { describe, it } from 'node:test'

/** Runs a program with `afterMicrotasks` and `timers` in a new process, and returns what it has printed. */
function run(before: string, program: string): string {
  const load = `const { afterMicrotasks, timers } = require(${JSON.stringify(require.resolve('../../ts/timers.js'))})`
  const print = `const print = text => require('node:fs').writeSync(1, text)`
  return execFileSync(process.execPath, ['-e', [before, load, print, program].join('\n')], {
    encoding: 'utf8',
    timeout: 60_000
  })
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

describe('timers that were faked before the package was loaded', () => {
  const FAKES = `
    const never = () => {}
    const replaced = { setTimeout: never, setInterval: never, setImmediate: never, clearTimeout: never, clearInterval: never }
    Object.assign(require('node:timers'), replaced)
    require('node:timers/promises').scheduler.wait = never
    require('node:perf_hooks').performance.now = () => 0`

  it('fire in real time, with their arguments', () => {
    const program = `
      const startMs = timers.elapsed()
      timers.setTimeout(text => print(text + (timers.elapsed() - startMs > 40)), 50, 'b')
      timers.setImmediate(() => print('a'))`
    assert.equal(run(FAKES, program), 'abtrue')
  })

  it('fire although the fake has the real name, as those of Sinon do', () => {
    const fake = `require('node:timers').setTimeout = Object.assign(function setTimeout() {}, { clock: {} })`
    assert.equal(run(fake, `timers.setTimeout(print, 1, 'a')`), 'a')
  })

  it('repeat until they are cleared', () => {
    const program = `
      let count = 0
      const timer = timers.setInterval(() => { print(String(++count)); if (count === 3) timers.clearInterval(timer) }, 1)
      timers.clearTimeout(timers.setTimeout(print, 1, 'cleared'))`
    assert.equal(run(FAKES, program), '123')
  })

  it('fire once after unref(), and then do not keep the process alive', () => {
    const program = `
      const holding = timers.setTimeout(print, 20_000, 'late')
      timers.setInterval(print, 20_000, 'late').unref()
      timers.setTimeout(() => { print('a'); timers.clearTimeout(holding) }, 1).unref()`
    assert.equal(run(FAKES, program), 'a')
  })
})
