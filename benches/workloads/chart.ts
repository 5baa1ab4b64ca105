/** Draws p99 latency against the offered rate, on logarithmic axes. */
import { median } from '../runner/statistics.js'
import type { SystemResults } from './report.js'
import { type SystemName, TITLES } from './systems.js'
import { P99_LIMIT_MS, SWEEP_RATES } from './workloads.js'

const COLOURS: Record<SystemName, string> = {
  ours: '#0072b2',
  apache: '#d55e00',
  mixed: '#e69f00',
  nats: '#009e73',
  bare: '#777777'
}
const [WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM] = [820, 400, 70, 620, 40, 345]
const LATENCIES_MS = [1, 10, 100, 1_000]

/** Where `value` lies between the first and the last of `ticks`, from 0 to 1. */
function share(value: number, ticks: readonly number[]): number {
  return Math.min(1, Math.max(0, Math.log(value / ticks[0]!) / Math.log(ticks.at(-1)! / ticks[0]!)))
}

const x = (rate: number) => Math.round(LEFT + share(rate, SWEEP_RATES) * (RIGHT - LEFT))
const y = (ms: number) => Math.round(BOTTOM - share(ms, LATENCIES_MS) * (BOTTOM - TOP))

function text(atX: number, atY: number, anchor: string, content: string): string {
  return `<text x="${atX}" y="${atY}" text-anchor="${anchor}">${content}</text>`
}

function series({ name, sweeps }: SystemResults, index: number): string[] {
  const points = SWEEP_RATES.flatMap((rate, step) => {
    const p99Ms = median(sweeps.flatMap(sweep => sweep[step]?.p99Ms ?? []))
    return Number.isNaN(p99Ms) ? [] : [[x(rate), y(p99Ms)] as const]
  })
  const colour = COLOURS[name]
  const legendY = TOP + 10 + index * 22
  return [
    `<polyline points="${points.join(' ')}" fill="none" stroke="${colour}" stroke-width="2"/>`,
    ...[...points, [RIGHT + 25, legendY]].map(([cx, cy]) => `<circle cx="${cx}" cy="${cy}" r="4" fill="${colour}"/>`),
    text(RIGHT + 35, legendY + 4, 'start', TITLES[name])
  ]
}

/** The chart as SVG. */
export function chart(results: readonly SystemResults[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="13">`,
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="white"/>`,
    text(LEFT, 22, 'start', 'p99 from the intended send time to the listener, 1 KiB bodies'),
    ...LATENCIES_MS.flatMap(ms => [
      `<path d="M${LEFT} ${y(ms)}H${RIGHT}" stroke="${ms === P99_LIMIT_MS ? '#555' : '#ddd'}"/>`,
      text(LEFT - 8, y(ms) + 4, 'end', ms === LATENCIES_MS.at(-1) ? '≥ 1 s' : `${ms} ms`)
    ]),
    ...SWEEP_RATES.map(rate => text(x(rate), BOTTOM + 20, 'middle', `${rate / 1_000}k`)),
    text((LEFT + RIGHT) / 2, BOTTOM + 42, 'middle', 'offered messages a second'),
    ...results.flatMap(series),
    '</svg>\n'
  ].join('\n')
}
