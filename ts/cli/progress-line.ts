const BAR_COLUMNS = 30

/** The content of a progress line. */
export interface ProgressLine {
  /** The name of the task. */
  readonly title?: string
  readonly done: number
  readonly total: number
  /** Formats `done` and `total`. */
  readonly format: (value: number) => string
  readonly leftMs: number
  /** Columns of the terminal; undefined or 0 where that is not known. */
  readonly columns?: number | undefined
}

/** A bar, the amounts and the time left. The bar shrinks to fit, because a wrapped line cannot be overwritten. */
export function progressLine({ title = '', done, total, format, leftMs, columns = 0 }: ProgressLine): string {
  const percent = percentOf(done, total)
  const head = title === '' ? '' : `${title} `
  const text = `${percent} %  ${format(done)} of ${format(total)}  ${secondsLeft(leftMs)} `
  // The last column is the cursor's.
  const room = columns > 0 ? columns - 1 : Infinity
  const width = Math.max(0, Math.min(BAR_COLUMNS, room - head.length - text.length - 1))
  const bar = width === 0 ? '' : `${'█'.repeat((percent * width) / 100).padEnd(width, '░')} `
  return `${head}${bar}${text}`.slice(0, room)
}

/** How much is done, in whole percent. */
export function percentOf(done: number, total: number): number {
  return total === 0 ? 100 : Math.floor((done * 100) / total)
}

/** `3 s left` */
export function secondsLeft(ms: number): string {
  return `${Math.ceil(ms / 1_000)} s left`
}
