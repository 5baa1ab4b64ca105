/** The options that a scenario declares, and their values in one run. */

export interface Option {
  readonly help: string
  /** If it is a number, the option takes only numbers above 0. */
  readonly default: number | string
  /** The default with `--quick`. */
  readonly quick?: number
}

export type OptionTable = Readonly<Record<string, Option>>
export type OptionValues = Readonly<Record<string, number | string>>

export const roundsOption = (rounds = 3): Option => ({
  help: 'how often everything is measured',
  default: rounds,
  quick: 1
})

export const secondsOption = (seconds: number): Option => ({ help: 'of each measurement', default: seconds, quick: 1 })

export const warmupOption = (seconds: number): Option => ({
  help: 'most seconds of each warm-up of a JVM; it ends earlier if the rate is steady',
  default: seconds,
  quick: 3
})

function valueOf(name: string, option: Option, given: string | undefined, isQuick: boolean): number | string {
  if (given === undefined) return isQuick ? (option.quick ?? option.default) : option.default
  if (typeof option.default === 'string') return given
  const value = Number(given)
  if (!Number.isFinite(value) || value <= 0) throw new Error(`--${name} must be a number above 0, not ${given}`)
  return value
}

export class Options {
  readonly values: OptionValues

  /** @throws Error for an invalid number */
  constructor(
    table: OptionTable,
    given: Readonly<Record<string, string>>,
    readonly quick: boolean
  ) {
    const entries = Object.entries(table).map(([name, option]) => [name, valueOf(name, option, given[name], quick)])
    this.values = Object.fromEntries(entries)
  }

  number(name: string): number {
    return Number(this.text(name))
  }

  /** @throws Error unless it is a whole number */
  count(name: string): number {
    const value = this.number(name)
    if (!Number.isInteger(value)) throw new Error(`--${name} must be a whole number, not ${value}`)
    return value
  }

  text(name: string): string {
    const value = this.values[name]
    if (value === undefined) throw new Error(`the scenario does not declare --${name}`)
    return String(value)
  }

  /** The items of a comma-separated option. @throws Error for one that is not among `all` */
  list<T extends string>(name: string, all: readonly T[]): T[] {
    const text = this.text(name)
    return text.split(',').map(given => {
      const found = all.find(each => each === given)
      if (found === undefined) throw new Error(`--${name} must list some of ${all.join(', ')}, not ${text}`)
      return found
    })
  }
}
