/** Documentation tables that are generated from the code. Each follows a comment that names it: `<!-- NAME -->`. */
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'

const root = new URL('../', import.meta.url)

/** A file of the repository. */
export const read = path => readFileSync(new URL(path, root), 'utf8')

const line = cells => `| ${cells.map(cell => cell.replaceAll('|', '\\|')).join(' | ')} |\n`

/** A table in Markdown. Prettier would pad every row to the longest one. */
function tableOf(head, rows) {
  return `<!-- prettier-ignore -->\n${line(head)}${line(head.map(() => '---'))}${rows.map(line).join('')}`
}

/**
 * Compares the tables on all pages with the code, or with `--write` writes them. Exits the process, with code 1 on
 * failure.
 *
 * @param kind the first word of the names of the tables
 * @param make returns `{ head, rows }` for the rest of a name
 * @param failures other failures to report
 */
export function checkTables(kind, make, failures = []) {
  let found = 0
  const paths = ['docs/', 'internals/'].flatMap(folder =>
    readdirSync(new URL(folder, root), { recursive: true }).map(name => folder + name)
  )
  for (const path of paths.filter(each => each.endsWith('.md'))) {
    const page = read(path)
    const tables = new RegExp(`(<!-- ${kind}(?: (\\S+))? -->\\n)(?:<!-- prettier-ignore -->\\n)?(?:\\|.*\\n)*`, 'g')
    const wanted = page.replace(tables, (_, mark, table) => {
      found++
      const { head, rows } = make(table)
      return mark + tableOf(head, rows)
    })
    if (wanted === page) continue
    if (process.argv.includes('--write')) writeFileSync(new URL(path, root), wanted)
    else failures.push(`a table in ${path} differs from the code: node ${process.argv[1]} --write`)
  }
  if (found === 0) failures.push(`no page has a table <!-- ${kind} -->`)
  for (const failure of failures) console.error(failure)
  process.exit(failures.length === 0 ? 0 : 1)
}
