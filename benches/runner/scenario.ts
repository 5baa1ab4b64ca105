/** What a scenario declares, and what a run of it yields. */
import type { OptionTable, OptionValues } from './options.js'
import type { Run } from './run.js'
import type { Turns } from './turns.js'

/** The numbers of one measurement. Each name includes its unit, and is the label in a table. */
export type Figures = Readonly<Record<string, number | undefined>>

/** A column of the results. `Started` is what a measurement needs of it. */
export interface System<Started> {
  readonly title: string
  /** Set if it starts anew for each round. Otherwise it runs, and stays warm, until the last round ends. */
  readonly restarts?: boolean
  /** Starts it and warms it up. Adds all that must be stopped to `owned`, also if it fails. */
  start(owned: AsyncDisposable[]): Promise<Started> | Started
  /** The processes that are paused while another system works. */
  pausedPids?(started: Started): readonly number[]
  /** The processes that it shares with other systems, and which must therefore run while it works. */
  sharedPids?(): readonly number[]
}

/** A row of the results. */
export interface Measurement<Started, Value = Figures> {
  readonly name: string
  /** Resolves with undefined if the system has nothing like it. */
  measure(started: Started): Promise<Value | undefined> | Turns<Value | undefined>
}

/** Each round takes each measurement on one system after the other, or each of its turns if it has some. */
export interface Series<Started, Value = Figures> {
  readonly systems: readonly System<Started>[]
  readonly measurements: readonly Measurement<Started, Value>[]
  /** By default `--rounds`. */
  readonly rounds?: number
}

export interface Sample<Value = Figures> {
  readonly round: number
  readonly measurement: string
  readonly system: string
  readonly value: Value
}

/** The content of a results file. Tables and charts are made from this alone. */
export interface Results<Value = Figures> {
  readonly scenario: string
  readonly startedAt: string
  readonly machine: { readonly cpus: number; readonly cpu: string; readonly node: string }
  readonly options: OptionValues
  /** The titles, in the order of the columns. */
  readonly systems: string[]
  readonly samples: Sample<Value>[]
  /** Versions, warm-ups, failures and systems that were left out. */
  readonly notes: string[]
}

export interface Scenario<Value = Figures> {
  /** One line, for `--help` and above the tables. */
  readonly summary: string
  readonly options: OptionTable
  /** The options that may also be given as plain arguments, in this order. */
  readonly positionals?: readonly string[]
  /**
   * For a scenario that must run in surroundings of its own. Resolves with the command that enters them and runs its
   * further arguments, or with undefined if this process is in them.
   */
  wrapper?(): Promise<readonly [string, ...string[]] | undefined>
  run(run: Run<Value>): Promise<void>
  /** Markdown. */
  report(results: Results<Value>): string
  /** SVG. */
  chart?(results: Results<Value>): string
}
