/** What each usual way of receiving costs, beside the consumers of other systems. */
import { reasonOf } from '../../install-programs.js'
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { progress } from '../../runner/progress.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { type Turns, allTurns, turnsOption } from '../../runner/turns.js'
import { COMMIT_OPTION, type Version, besideCommit, hasCommit } from '../compare/versions.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { CLIENT_CPU, MAIN_THREAD_CPU, RATE, SERVER_CPU } from '../real/measure.js'
import { type Totals, receive } from './receive.js'
import { type Filled, INSTALL, type Installed, type SystemName, TITLES, ourPair } from './systems.js'
import { WAYS, type Way } from './ways.js'

interface Started extends Filled {
  readonly title: string
  readonly ways: readonly Way[]
}

function figuresOf({ messages, seconds, mainThreadSeconds, clientSeconds, serverSeconds }: Totals): Figures {
  const microseconds = (total: number | undefined) => (total === undefined ? undefined : (total * 1e6) / messages)
  return {
    [RATE]: messages / seconds,
    [MAIN_THREAD_CPU]: microseconds(mainThreadSeconds),
    [CLIENT_CPU]: microseconds(clientSeconds),
    [SERVER_CPU]: microseconds(serverSeconds)
  }
}

/** A process that only parses takes a turn after each of the consumer's, so the host's speed is the same for both. */
async function* besideParsing(run: Run, system: Started, way: Way): Turns<Figures> {
  await using consuming = receive(run, system, way)
  await using parsing = receive(run, system, 'parse')
  for (;;) {
    const consumed = await consuming.next()
    const parsed = await parsing.next()
    if (consumed.done && parsed.done) {
      const figures = figuresOf(consumed.value)
      const alone = figuresOf(parsed.value)
      return {
        ...figures,
        'Time, in % of JSON.parse alone': (100 * alone[RATE]!) / figures[RATE]!,
        'Main thread CPU, in % of JSON.parse alone': (100 * figures[MAIN_THREAD_CPU]!) / alone[MAIN_THREAD_CPU]!
      }
    }
    yield
  }
}

async function* measureRow(run: Run, system: Started, way: Way): Turns<Figures | undefined> {
  if (!system.ways.includes(way)) return undefined
  try {
    return way === 'batchHandler' ? yield* besideParsing(run, system, way) : figuresOf(yield* receive(run, system, way))
  } catch (error) {
    // An older commit may lack what the row uses.
    if (!hasCommit(run) || system.title === run.results.systems[0]) throw error
    run.note(`LEFT OUT: ${WAYS[way]}, on ${system.title}. ${reasonOf(error)}`)
    return undefined
  }
}

/** A JVM's rate looks steady long before it is: Apache's pair still gets faster after two million messages. */
async function warmUp(run: Run, system: Started): Promise<void> {
  const wanted = run.options.count('warmup-messages')
  // It compiles again when a handler of another kind appears, so it has to see them all.
  for (let received = 0, turn = 0; received < wanted; turn++) {
    received += (await allTurns(receive(run, system, system.ways[turn % system.ways.length]!))).messages
    progress(`warm-up: ${received} of ${wanted} messages`)
  }
  await run.warmUp(system.title, async () => figuresOf(await allTurns(receive(run, system, 'json')))[RATE]!)
}

function systemOf(run: Run, title: string, { start, ways, needsWarmUp }: Installed): System<Started> {
  return {
    title,
    async start(owned) {
      const started = { ...(await start(run.options.count('backlog'), owned)), title, ways }
      if (needsWarmUp) await warmUp(run, started)
      return started
    },
    pausedPids: ({ pausedPids }) => pausedPids
  }
}

function measure(run: Run, systems: readonly System<Started>[]): Promise<void> {
  const measurements = Object.entries(WAYS).map(([way, name]) => ({
    name,
    measure: (system: Started) => measureRow(run, system, way as Way)
  }))
  return run.measure({ systems, measurements: chooseRows(measurements, run.options.text('rows')) })
}

async function installedSystems(run: Run): Promise<System<Started>[]> {
  const systems: System<Started>[] = []
  for (const name of run.options.list('systems', Object.keys(TITLES) as SystemName[])) {
    const installed = await run.install(TITLES[name], INSTALL[name])
    if (installed === undefined) continue
    run.note(`${TITLES[name]}: ${installed.versions}.`)
    systems.push(systemOf(run, TITLES[name], installed))
  }
  return systems
}

async function compare(run: Run): Promise<void> {
  checkRoom(gibOfMeasure({ seconds: 0 }))
  if (!hasCommit(run)) return measure(run, await installedSystems(run))
  const systemOfVersion = (version: Version) => systemOf(run, version.title, ourPair(version))
  await besideCommit(run, versions => measure(run, versions.map(systemOfVersion)))
}

export const drain: Scenario = {
  summary: 'A new group reads a backlog of 1 KiB of JSON from the page cache, in each usual way',
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(1.5),
    turns: turnsOption(20),
    warmup: warmupOption(30),
    'warmup-messages': { help: 'fewest that a JVM serves before that warm-up', default: 5_000_000, quick: 10_000 },
    backlog: { help: 'messages in the topic', default: 600_000, quick: 20_000 },
    systems: { help: 'the systems', default: Object.keys(TITLES).join() },
    commit: COMMIT_OPTION,
    rows: ROWS_OPTION
  },
  run: compare,
  report: tablesByFigure
}
