/** A comparison in which all systems send the same messages, each with its own settings. */
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tableBySystem } from '../../runner/tables.js'
import { type Counters, RATE, type Started, measureRow, warmUp } from './measure.js'
import type { Row } from './rows.js'
import { rateOf } from './saturate.js'
import type { Installed } from './systems.js'

/** Unmeasured sends before each measurement, in which V8 compiles the client and a JVM recovers from its pause. */
const LEAD_IN_SECONDS = 2

/** A client with its server. */
export interface Contender {
  readonly title: string
  /** Its name states the settings, and is printed below the table. */
  readonly row: Row
  /** For a client that is so slow that V8 needs longer to compile it. */
  readonly leadInSeconds?: number
  install(): Promise<Installed>
}

interface Contest {
  readonly summary: string
  /** By their names on the command line. */
  readonly contenders: Readonly<Record<string, Contender>>
  readonly counters?: Counters
}

type Running = Started & Contender

function systemOf(run: Run, contender: Contender, installed: Installed): System<Running> {
  return {
    title: contender.title,
    restarts: installed.kind !== 'jvm',
    async start(owned) {
      const running = { ...contender, installed, server: await installed.start() }
      owned.push(running.server)
      if (installed.kind === 'jvm') await warmUp(run, running, [contender.row])
      return running
    },
    pausedPids: ({ server }) => server.pausedPids
  }
}

async function compare(run: Run, { contenders, counters }: Contest): Promise<void> {
  const systems: System<Running>[] = []
  for (const name of run.options.list('systems', Object.keys(contenders))) {
    const contender = contenders[name]!
    const installed = await run.install(contender.title, contender.install)
    if (installed === undefined) continue
    run.note(`${contender.title}: ${installed.versions}. ${contender.row.name}.`)
    systems.push(systemOf(run, contender, installed))
  }
  async function measure(running: Running): Promise<Figures> {
    const { row, server, leadInSeconds = LEAD_IN_SECONDS } = running
    const { sent, perMessage } = await measureRow(run, running, row, leadInSeconds, counters)
    await server.free?.()
    return { [RATE]: rateOf(sent), ...perMessage }
  }
  await run.measure({ systems, measurements: [{ name: 'Acknowledged sends', measure }] })
}

/** The scenario, which prints one table with a row for each contender. */
export function scenarioOf(contest: Contest): Scenario {
  return {
    summary: contest.summary,
    options: {
      rounds: roundsOption(),
      seconds: secondsOption(2),
      warmup: warmupOption(30),
      systems: { help: 'the systems', default: Object.keys(contest.contenders).join() }
    },
    run: run => compare(run, contest),
    report: tableBySystem
  }
}
