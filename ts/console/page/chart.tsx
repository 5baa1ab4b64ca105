import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import type { LagCurve as Curve } from '../types.js'
import { count, time } from './format.js'

const HEIGHT = 220
const SHORTEST_SECONDS = 600
/** Seconds between the ticks of the time axis. */
const STEPS = [60, 300, 600, 1_800]

/** The lag of a group over time. */
export function LagCurve({ curve }: { readonly curve: Curve }): JSX.Element {
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | undefined>(undefined)
  const data: uPlot.AlignedData = [curve.times.map(ms => ms / 1_000), [...curve.lags]]
  const hasCurve = curve.times.length > 1

  useEffect(() => {
    const element = container.current
    if (element === null || !hasCurve) return undefined
    const draw = (): void => {
      plot.current?.destroy()
      plot.current = new uPlot(optionsFor(element), plot.current?.data ?? data, element)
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
  useEffect(() => plot.current?.setData(data), [curve])

  return hasCurve ? (
    <div class="curve" ref={container} />
  ) : (
    <p class="quiet">The chart appears after two samples. Its history starts when the console starts.</p>
  )
}

/** A canvas does not inherit CSS colours, so they are read from the page. */
function optionsFor(element: HTMLElement): uPlot.Options {
  const color = (name: string): string => {
    element.style.color = `var(${name})`
    return getComputedStyle(element).color
  }
  const [line, text, grid] = [color('--accent'), color('--quiet'), color('--line')]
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
      { ...axis, size: 70, values: (_plot, values) => values.map(count) }
    ],
    series: [
      { value: (_plot, seconds) => (seconds === null ? '–' : time(seconds * 1_000)) },
      { label: 'Lag', stroke: line, width: 2, value: (_plot, lag) => (lag === null ? '–' : count(lag)) }
    ]
  }
}

/** Hours and minutes. */
function clock(seconds: number): string {
  return time(seconds * 1_000).slice(11, 16)
}
