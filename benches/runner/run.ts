/** One run of a scenario: its interleaved rounds, and the results that they collect. */
import { cpus } from 'node:os'
import { reasonOf } from '../install-programs.js'
import type { Options } from './options.js'
import { stopAll } from './owned.js'
import { whilePaused } from './paused.js'
import { progress } from './progress.js'
import type { Figures, Measurement, Results, Series, System } from './scenario.js'
import { turnsOf } from './turns.js'
import { type Window, warmUntilSteady } from './warm-up.js'

const WINDOW_SECONDS = 2

/** The first figure, which shows that a run is on track. */
function headline(value: unknown): string {
  const [label, figure] = Object.entries(value as object)[0] ?? []
  return typeof figure === 'number' ? `${label}: ${figure.toLocaleString('en', { maximumFractionDigits: 2 })}` : 'done'
}

export class Run<Value = Figures> {
  readonly results: Results<Value>

  constructor(
    scenario: string,
    readonly options: Options
  ) {
    this.results = {
      scenario,
      startedAt: new Date().toISOString(),
      machine: { cpus: cpus().length, cpu: cpus()[0]?.model ?? '', node: process.version },
      options: options.values,
      systems: [],
      samples: [],
      notes: []
    }
  }

  /** Adds a line below the tables. */
  note(text: string): void {
    progress(text)
    this.results.notes.push(text)
  }

  /** Resolves with undefined, and notes why, if a system cannot be installed. */
  async install<T>(title: string, install: () => Promise<T>): Promise<T | undefined> {
    try {
      return await install()
    } catch (error) {
      this.note(`LEFT OUT: ${title}. ${reasonOf(error)}`)
      return undefined
    }
  }

  /** Warms a system until its rate is steady, for at most `--warmup` seconds, and notes the outcome. */
  async warmUp(what: string, window: Window, windowSeconds = WINDOW_SECONDS): Promise<void> {
    const outcome = await warmUntilSteady(window, windowSeconds, this.options.number('warmup'))
    this.note(`Warm-up of ${what}: ${outcome}.`)
  }

  /** Runs the rounds of a series, and stops its systems. */
  async measure<Started>({ systems, measurements, rounds }: Series<Started, Value>): Promise<void> {
    if (measurements.length === 0) throw new Error('the options select no measurement')
    const lastRound = rounds ?? this.options.count('rounds')
    const running = new Map<System<Started>, Started>()
    const ownedBySeries: AsyncDisposable[] = []
    const ownedByRound: AsyncDisposable[] = []
    /** What the last turn of each system has yielded. */
    const waitingPids = new Map<System<Started>, readonly number[]>()
    const alone = <T>(system: System<Started>, work: () => Promise<T>): Promise<T> => {
      waitingPids.delete(system)
      const others = [...running].filter(([other]) => other !== system)
      const pids = new Set(others.flatMap(([other, started]) => other.pausedPids?.(started) ?? []))
      for (const pid of [...waitingPids.values()].flat()) pids.add(pid)
      for (const pid of system.sharedPids?.() ?? []) pids.delete(pid)
      return whilePaused(pids, work)
    }
    const interleave = async (round: number, { name, measure }: Measurement<Started, Value>): Promise<void> => {
      await using stack = new AsyncDisposableStack()
      const open = new Map(systems.map(system => [system, stack.use(turnsOf(() => measure(running.get(system)!)))]))
      while (open.size > 0) {
        for (const [system, turns] of open) {
          const { done, value } = await alone(system, () => turns.next())
          if (!done) {
            waitingPids.set(system, value ?? [])
            continue
          }
          open.delete(system)
          if (value === undefined) continue
          this.results.samples.push({ round, measurement: name, system: system.title, value })
          progress(`round ${round} of ${lastRound}, ${name}, ${system.title}: ${headline(value)}`)
        }
      }
    }
    this.results.systems.push(...systems.map(({ title }) => title).filter(each => !this.results.systems.includes(each)))

    try {
      for (let round = 1; round <= lastRound; round++) {
        // Those that restart come last, so that they do not idle through the warm-ups of the others.
        const stopped = systems.filter(system => !running.has(system))
        for (const system of stopped.toSorted((a, b) => Number(a.restarts ?? false) - Number(b.restarts ?? false))) {
          progress(`starting: ${system.title}`)
          const owned = system.restarts ? ownedByRound : ownedBySeries
          running.set(system, await alone(system, async () => system.start(owned)))
        }
        for (const measurement of measurements) await interleave(round, measurement)
        await stopAll(ownedByRound)
        for (const system of systems) if (system.restarts) running.delete(system)
      }
    } finally {
      await stopAll(ownedByRound)
      await stopAll(ownedBySeries)
    }
  }
}
