import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import type { Curve } from '../types.js'
import { TIME_ZONE, time } from './format.js'

const HEIGHT = 220
const SHORTEST_SECONDS = 600
/** Seconds between the ticks of the time axis. */
const STEPS = [60, 300, 600, 1_800]

/** One line of a chart. */
export interface Line {
  readonly label: string
  /** The name of a CSS variable. */
  readonly color: string
  readonly values: Curve['values']
  /** So that it differs from another line by more than its colour, and does not hide that. */
  readonly isDashed?: boolean
}

interface ChartProperties {
  readonly times: Curve['times']
  readonly lines: readonly Line[]
  readonly format: (value: number) => string
}

/** Figures over time. */
export function Chart(properties: ChartProperties): JSX.Element {
  const { times, lines } = properties
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | undefined>(undefined)
  const data: uPlot.AlignedData = [times.map(ms => ms / 1_000), ...lines.map(({ values }) => [...values])]
  const hasCurve = times.length > 1

  useEffect(() => {
    const element = container.current
    if (element === null || !hasCurve) return undefined
    const draw = (): void => {
      plot.current?.destroy()
      plot.current = new uPlot(optionsFor(element, properties), plot.current?.data ?? data, element)
    }
    draw()
    const dark = matchMedia('(prefers-color-scheme: dark)')
    dark.addEventListener('change', draw)
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }))
    sizes.observe(element)
    return () => {
      dark.removeEventListener('change', draw)
      sizes.disconnect()
      plot.current?.destroy()
      plot.current = undefined
    }
  }, [hasCurve])
  useEffect(() => plot.current?.setData(data), [times])

  return hasCurve ? (
    <div class="curve" ref={container} />
  ) : (
    <p class="quiet">The chart appears after two samples. Its history starts when the console starts.</p>
  )
}

/** A canvas does not inherit CSS colours, so they are read from the page. */
function optionsFor(element: HTMLElement, { lines, format }: ChartProperties): uPlot.Options {
  const color = (name: string): string => {
    element.style.color = `var(${name})`
    return getComputedStyle(element).color
  }
  const [text, grid] = [color('--quiet'), color('--line')]
  const series = lines.map((line): uPlot.Series => ({
    label: line.label,
    stroke: color(line.color),
    width: 2,
    ...(line.isDashed && { dash: [6, 4] }),
    value: (_plot, value) => (value === null ? '–' : format(value))
  }))
  element.style.color = ''
  const axis = { stroke: text, grid: { stroke: grid, width: 1 }, ticks: { stroke: grid, width: 1 } }
  return {
    width: element.clientWidth,
    height: HEIGHT,
    legend: { live: true },
    scales: {
      x: { range: (_plot, min, max) => [Math.min(min, max - SHORTEST_SECONDS), max] },
      y: { range: (_plot, _min, max) => [0, Math.max(10, (max ?? 0) * 1.1)] }
    },
    axes: [
      { ...axis, incrs: STEPS, values: (_plot, values) => values.map(clock) },
      { ...axis, size: 70, values: (_plot, values) => values.map(format) }
    ],
    series: [
      { label: `Time (${TIME_ZONE})`, value: (_plot, seconds) => (seconds === null ? '–' : time(seconds * 1_000)) },
      ...series
    ]
  }
}

/** Hours and minutes. */
function clock(seconds: number): string {
  return time(seconds * 1_000).slice(11, 16)
}
