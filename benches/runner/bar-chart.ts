/** One figure of a run as horizontal bars: a group for each measurement, and in it a bar for each system. */
import { figure } from './markdown-table.js'
import type { Results } from './scenario.js'
import { measurementsOf, medianOf } from './tables.js'

/** Okabe and Ito's palette, which is distinct with every kind of colour vision. */
const COLOURS = ['#0072b2', '#e69f00', '#009e73', '#d55e00', '#cc79a7', '#56b4e9']
const REFERENCE_COLOUR = '#8c959f'
const WIDTH = 820
const MARGIN = 16
const BARS_LEFT = 200
const BARS_WIDTH = 500
const LINE = 19
const BAR = 14
/** A reference is cut off at this multiple of the longest other bar, which would otherwise be hard to compare. */
const LONGEST_REFERENCE = 1.25

const escape = (content: string) => content.replaceAll('&', '&amp;').replaceAll('<', '&lt;')

function text(x: number, y: number, content: string, attributes = ''): string {
  return `<text x="${x}" y="${y}" ${attributes}>${escape(content)}</text>`
}

/** @param reference the title of a system that is a yardstick and no contender */
export function barChart(results: Results, label: string, title: string, reference?: string): string {
  const contenders = results.systems.filter(system => system !== reference)
  const groups = measurementsOf(results).map(measurement => {
    const bars = results.systems.map(system => ({ system, value: medianOf(results, measurement, system, label) }))
    return { measurement, bars: bars.filter(({ value }) => !Number.isNaN(value)) }
  })
  const allBars = groups.flatMap(({ bars }) => bars)
  const highest = Math.max(...allBars.map(({ value }) => value))
  const ofContenders = allBars.filter(({ system }) => system !== reference).map(({ value }) => value)
  const scale = ofContenders.length === 0 ? highest : Math.min(highest, Math.max(...ofContenders) * LONGEST_REFERENCE)

  let y = MARGIN + 14
  const shapes = [text(MARGIN, y, title, 'font-size="16" font-weight="bold"')]
  for (const { measurement, bars } of groups) {
    y += LINE + 10
    shapes.push(text(MARGIN, y, measurement, 'font-weight="bold"'))
    for (const { system, value } of bars) {
      y += LINE
      const top = y - BAR + 2
      const width = Math.max(1, Math.round(Math.min(1, value / scale) * BARS_WIDTH))
      const colour = system === reference ? REFERENCE_COLOUR : COLOURS[contenders.indexOf(system) % COLOURS.length]
      shapes.push(
        text(BARS_LEFT - 8, y, system, 'text-anchor="end"'),
        `<rect x="${BARS_LEFT}" y="${top}" width="${width}" height="${BAR}" fill="${colour}"/>`,
        text(BARS_LEFT + width + 6, y, figure([value]))
      )
      if (value <= scale) continue
      shapes.push(
        `<path d="M${BARS_LEFT + width - 30} ${top + BAR + 1}l8 -${BAR + 2}" stroke="#fff" stroke-width="6"/>`
      )
    }
  }
  const height = y + MARGIN
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}"`,
    '  role="img" font-family="sans-serif" font-size="13" fill="#1f2328">',
    `<title>${escape(title)}</title>`,
    // An image cannot know the theme of the page around it, so it brings its own background.
    `<rect x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="6" fill="#fff" stroke="#d1d9e0"/>`,
    ...shapes,
    '</svg>\n'
  ].join('\n')
}
