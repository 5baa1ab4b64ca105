/** `npm run test:soak`: runs one seed after the other. */
import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'
import { explore, report } from './explore.js'
import type { Outcome, Scenario } from './scenario.js'
import { STEPS } from './steps/index.js'
import { MODES, type Mode } from './world.js'

function number(text: string): number {
  if (!(Number(text) >= 0)) throw new InvalidArgumentError('It must be a number, 0 or more.')
  return Number(text)
}

const STEP_NAMES = [...new Set(MODES.flatMap(mode => Object.keys(STEPS[mode])))]

const options = new Command('npm run test:soak --')
  .option('--minutes <n>', 'start no run after this time', number, 30)
  .addOption(new Option('--mode <mode>', 'the layout of the servers (default: each seed runs in all)').choices(MODES))
  .option('--seed <n>', 'the first seed (default: random)', number)
  .option('--runs <n>', 'stop after so many runs (default: no limit, or 1 with --replay)', number)
  .option('--parallel <n>', 'runs at a time', number, 4)
  .option('--shrink <seconds>', 'time for shrinking each failure', number, 180)
  .addOption(
    new Option('--without <steps...>', 'leave these steps out, to look past a known fault').choices(STEP_NAMES)
  )
  .addOption(new Option('--favor <steps...>', 'run these steps often, in the modes that have any').choices(STEP_NAMES))
  .option('--replay <file>', 'run the steps that a failure has saved')
  .parse()
  .opts<{
    minutes: number
    mode?: Mode
    seed?: number
    runs?: number
    parallel: number
    shrink: number
    replay?: string
    without?: string[]
    favor?: string[]
  }>()

const hasFavoredStep = (mode: Mode): boolean => options.favor?.some(name => name in STEPS[mode]) ?? true
const modes = options.mode === undefined ? MODES.filter(hasFavoredStep) : [options.mode]
const firstSeed = options.seed ?? randomInt(1e9)
const runs = options.runs ?? (options.replay === undefined ? Infinity : 1)
const totals = new Map<string, number>()
const failed: string[] = []
let started = 0
let finished = 0

const began = performance.now()
const minutes = (): number => (performance.now() - began) / 60_000

function printProgress(): void {
  const counts = [...totals].sort().map(([what, count]) => `${count} ${what}`)
  console.log([`${minutes().toFixed(1)} min: ${finished} runs, ${failed.length} violations`, ...counts].join(', '))
}

async function runNext(index: number): Promise<[name: string, Outcome]> {
  if (options.replay === undefined) {
    const [mode, seed] = [modes[index % modes.length]!, firstSeed + Math.floor(index / modes.length)]
    return [`${mode} seed ${seed}`, await explore({ mode, seed }, options.shrink * 1000, options)]
  }
  const scenario = JSON.parse(readFileSync(options.replay, 'utf8')) as Scenario
  return [`${basename(options.replay, '.json')} replay ${index}`, await explore(scenario, options.shrink * 1000)]
}

async function work(): Promise<void> {
  while (started < runs && minutes() < options.minutes) {
    const [name, outcome] = await runNext(started++)
    finished++
    for (const [what, count] of outcome.trace.counts) {
      const key = what.startsWith('step ') ? 'steps' : what
      totals.set(key, (totals.get(key) ?? 0) + count)
    }
    if (outcome.error === undefined) continue
    failed.push(name)
    console.log(`\n${report(name, outcome)}\n`)
  }
}

async function main(): Promise<void> {
  if (options.replay === undefined) console.log(`seeds from ${firstSeed}, for up to ${options.minutes} min`)
  setInterval(printProgress, 15_000).unref()
  await Promise.all(Array.from({ length: options.parallel }, work))
  printProgress()
  if (failed.length === 0) return
  console.log(`failed: ${failed.join(', ')}`)
  process.exitCode = 1
}

void main()
