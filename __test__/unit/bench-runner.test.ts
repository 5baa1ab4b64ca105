import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lossesOf } from '../../benches/e2e/compare/losses.js'
import { CLIENT_CPU, RATE } from '../../benches/e2e/real/measure.js'
import { ROWS } from '../../benches/e2e/real/rows.js'
import { readCommand } from '../../benches/runner/command-line.js'
import { Options, roundsOption } from '../../benches/runner/options.js'
import { chooseRows } from '../../benches/runner/rows.js'
import { Run } from '../../benches/runner/run.js'
import type { System } from '../../benches/runner/scenario.js'
import { tablesByFigure } from '../../benches/runner/tables.js'
import { isSteady, warmUntilSteady } from '../../benches/runner/warm-up.js'
import { SCENARIOS } from '../../benches/scenarios.js'

function runsOf(...args: string[]) {
  const command = readCommand(args, SCENARIOS)
  assert.ok(command.kind === 'run')
  return command.runs
}

const namesOf = (...args: string[]) => runsOf(...args).map(({ name }) => name)
const rowNames = (text: string) => chooseRows(ROWS, text).map(({ name }) => name)

test('a scenario is chosen by its name, by its flag, or by default', () => {
  assert.deepEqual(namesOf('store'), ['store'])
  assert.deepEqual(namesOf('--real', '--production', '--clusters', 'ours'), ['real', 'production'])
  assert.deepEqual(namesOf(), ['pairs', 'real', 'production'])
  assert.deepEqual(namesOf('--brokers', 'ours'), ['pairs'])
})

test('a given option wins over --quick, and may be a plain argument', () => {
  const { options } = runsOf('grpc', '4', '--quick')[0]!
  assert.deepEqual(options.values, { rounds: 1, seconds: 4, warmup: 3 })
})

test('a mistyped command line is refused before anything starts', () => {
  assert.throws(() => runsOf('reel'), /no scenario reel/)
  assert.throws(() => runsOf('store', '--rows', 'LZ4'), /no option of store/)
  assert.throws(() => runsOf('real', '--seconds', '0'), /above 0/)
})

test('--rows takes several parts, and a whole name selects only that row', () => {
  assert.deepEqual(rowNames('LZ4; ordering key;8,192 in flight'), ['8,192 in flight', 'ordering key', '8 KiB, LZ4'])
  assert.throws(() => rowNames('LZ4;nothing'), /nothing/)
})

test('a rate is steady after two windows within 5 % of the one before', () => {
  assert.ok(isSteady([10, 100, 104, 101]))
  assert.ok(!isSteady([100, 100]))
  assert.ok(!isSteady([100, 110, 110]))
  assert.ok(!isSteady([100, 100, 90]))
})

test('a warm-up reports a rate that never became steady', async () => {
  let rate = 1
  assert.match(await warmUntilSteady(async () => (rate *= 2), 1, 0), /^NOT STEADY/)
  assert.match(await warmUntilSteady(async () => 5, 1, 60), /^steady/)
})

test('rounds are interleaved, and only a system that restarts is stopped between them', async () => {
  const events: string[] = []
  const system = (title: string, restarts: boolean): System<string> => ({
    title,
    restarts,
    start(owned) {
      events.push(`start ${title}`)
      owned.push({ [Symbol.asyncDispose]: async () => void events.push(`stop ${title}`) })
      return title
    }
  })
  const measure = async (title: string) => {
    events.push(title)
    return { rate: title === 'a' ? 30 : 20 }
  }
  const run = new Run('test', new Options({ rounds: roundsOption(2) }, {}, false))
  await run.measure({ systems: [system('a', true), system('b', false)], measurements: [{ name: 'send', measure }] })
  assert.deepEqual(events, ['start b', 'start a', 'a', 'b', 'stop a', 'start a', 'a', 'b', 'stop a', 'stop b'])
  assert.match(tablesByFigure(run.results), /send +\| +30 \| +20 \| +1\.50/)
})

test('systems alternate after each turn of a measurement, and a failure ends the turns of all', async () => {
  const events: string[] = []
  const systems = ['a', 'b'].map(title => ({ title, start: () => title }))
  async function* measure(title: string, failing?: string) {
    try {
      for (let turn = 0; turn < (title === 'a' ? 2 : 3); turn++) {
        if (title === failing) throw new Error('lost')
        events.push(title)
        yield
      }
      return { rate: 1 }
    } finally {
      events.push(`end ${title}`)
    }
  }
  const run = new Run('test', new Options({ rounds: roundsOption(1) }, {}, false))
  await run.measure({ systems, measurements: [{ name: 'read', measure }] })
  assert.deepEqual(events.splice(0), ['a', 'b', 'a', 'b', 'end a', 'b', 'end b'])
  assert.equal(run.results.samples.length, 2)

  const failing = { name: 'read', measure: (title: string) => measure(title, 'b') }
  await assert.rejects(run.measure({ systems, measurements: [failing] }), /lost/)
  assert.deepEqual(events, ['a', 'end b', 'end a'])
})

test('a comparison names the rows that have lost a tenth of their rate or CPU time in most rounds', () => {
  const { results } = new Run('compare', new Options({}, {}, false))
  results.systems.push('new', 'old')
  const add = (measurement: string, rates: number[], cpu: number): void => {
    for (const [round, rate] of rates.entries()) {
      results.samples.push({ round, measurement, system: 'new', value: { [RATE]: rate, [CLIENT_CPU]: cpu } })
      results.samples.push({ round, measurement, system: 'old', value: { [RATE]: 100, [CLIENT_CPU]: 10 } })
    }
  }
  add('slower', [90, 80, 120], 10)
  add('costlier', [100, 100, 100], 11)
  add('one bad round', [50, 91, 100], 10.9)
  add('better', [200, 200, 200], 5)
  assert.deepEqual(lossesOf(results), [
    `slower. ${RATE}: 0.90 times that of old.`,
    `costlier. ${CLIENT_CPU}: 1.10 times that of old.`
  ])
})
