/** The medians of a run as Markdown tables, with a column for each system. */
import { figure, markdownTable } from './markdown-table.js'
import type { Results } from './scenario.js'
import { median } from './statistics.js'

/** What one measurement yielded on one system, round by round. */
export function valuesOf<Value>({ samples }: Results<Value>, measurement: string, system: string): Value[] {
  return samples.filter(each => each.measurement === measurement && each.system === system).map(each => each.value)
}

export function measurementsOf({ samples }: Results<unknown>): string[] {
  return [...new Set(samples.map(({ measurement }) => measurement))]
}

/** NaN if the figure was not measured. */
export function medianOf(results: Results, measurement: string, system: string, label: string): number {
  return median(valuesOf(results, measurement, system).flatMap(figures => figures[label] ?? []))
}

export function labelsOf(samples: Results['samples']): string[] {
  return [...new Set(samples.flatMap(({ value }) => Object.keys(value)))]
}

/**
 * The first system's figure over the second's; NaN if it was not measured. It is the median of the ratios within each
 * round, because the speed of a machine changes between rounds.
 */
export function ratioOf(results: Results, measurement: string, label: string): number {
  const [first = [], second = []] = results.systems.map(system => valuesOf(results, measurement, system))
  const ratios = first.map((figures, round) => (figures[label] ?? NaN) / (second[round]?.[label] ?? NaN))
  return median(ratios.filter(Number.isFinite))
}

function ratio(results: Results, measurement: string, label: string): string {
  const middle = ratioOf(results, measurement, label)
  return Number.isNaN(middle) ? '' : middle.toFixed(2)
}

interface Row {
  readonly title: string
  readonly measurement: string
  readonly label: string
}

/** With two systems, a further column has their ratio. */
function table(results: Results, title: string, rows: readonly Row[]): string {
  const { systems } = results
  const hasRatio = systems.length === 2
  const cellsOf = ({ title: rowTitle, measurement, label }: Row) => {
    const medians = systems.map(system => figure([medianOf(results, measurement, system, label)]))
    return hasRatio ? [rowTitle, ...medians, ratio(results, measurement, label)] : [rowTitle, ...medians]
  }
  return markdownTable(hasRatio ? [title, ...systems, 'ratio'] : [title, ...systems], rows.map(cellsOf))
}

/** A table for each figure, with a row for each measurement that has it. */
export function tablesByFigure(results: Results): string {
  const rowsOf = (label: string) => {
    const samples = results.samples.filter(({ value }) => label in value)
    return measurementsOf({ ...results, samples }).map(name => ({ title: name, measurement: name, label }))
  }
  return labelsOf(results.samples)
    .map(label => table(results, label, rowsOf(label)))
    .join('\n')
}

/** A table for each measurement, with a row for each figure. */
export function tablesByMeasurement(results: Results): string {
  const rowsOf = (measurement: string) => {
    const labels = labelsOf(results.samples.filter(sample => sample.measurement === measurement))
    return labels.map(label => ({ title: label, measurement, label }))
  }
  return measurementsOf(results)
    .map(measurement => table(results, measurement, rowsOf(measurement)))
    .join('\n')
}

/** The table of a run with one measurement, with a row for each system and a column for each figure. */
export function tableBySystem(results: Results): string {
  const [measurement = ''] = measurementsOf(results)
  const labels = labelsOf(results.samples)
  const cellsOf = (system: string) => labels.map(label => figure([medianOf(results, measurement, system, label)]))
  return markdownTable(
    [measurement, ...labels],
    results.systems.map(system => [system, ...cellsOf(system)])
  )
}
