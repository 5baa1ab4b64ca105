/** The pages that users read: what they link to is there, and what they say of options is so. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { basename, dirname, join, normalize } from 'node:path/posix'
import { describe, it } from 'node:test'
import { LITE_PULL_CONSUMER_OPTIONS } from '../../ts/consumer/lite-pull/options.js'
import { PUSH_CONSUMER_OPTIONS } from '../../ts/consumer/config/options.js'
import type { Option } from '../../ts/options.js'
import { TRANSACTION_PRODUCER_OPTIONS } from '../../ts/producer/transaction/options.js'
import { WRITABLE_OPTIONS } from '../../ts/producer/writable.js'
import { TLS_OPTIONS } from '../../ts/remoting/tls-settings.js'
import { BROKER_OPTIONS, NAME_SERVER_OPTIONS, SERVER_OPTIONS } from '../../ts/server/options.js'
import { STORE_OPTIONS } from '../../ts/store/options.js'
import { repositoryRoot } from '../support/repository.js'
import { SIMPLE_CONSUMER_OPTIONS } from '../../ts/consumer/pop/options.js'

const root = repositoryRoot()
const read = (path: string): string => readFileSync(join(root, path), 'utf8')
/** Folders that a build or an install leaves among the sources. */
const GENERATED = new Set(['node_modules', 'target', 'corpus', 'artifacts', 'coverage'])

/** The files in a folder and below it, from the root on. */
function filesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap(entry => {
    const path = `${folder}/${entry.name}`
    if (entry.isFile()) return [path]
    if (entry.isDirectory() && !GENERATED.has(entry.name)) return filesIn(path)
    return []
  })
}

const pagesIn = (folder: string): string[] => filesIn(folder).filter(path => path.endsWith('.md'))
const docs = pagesIn('docs')
const internals = pagesIn('internals')
const index = 'docs/README.md'
const readmes = ['README.md', 'README.zh-CN.md']
const contributorGuides = ['ARCHITECTURE.md', 'CONTRIBUTING.md']
const pages = [...readmes, 'CHANGELOG.md', ...contributorGuides, ...docs, ...internals]
const sources = [
  ...[
    '.ci',
    '.github',
    '__test__',
    'benches',
    'crates',
    'docker',
    'examples',
    'fuzz',
    'loader',
    'scripts',
    'ts'
  ].flatMap(filesIn),
  'native.d.ts'
]

/** A file from the root on, and perhaps a heading in it. */
interface Link {
  target: string
  anchor: string | undefined
}

/** A page without its programs. */
function prose(path: string): string {
  return read(path).replaceAll(/^```.*?^```/gms, '')
}

/** The anchor that GitHub gives to a heading. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-')
}

function anchors(path: string): string[] {
  const headings = prose(path).matchAll(/^#+ (.+)$/gm)
  return [...headings].map(([, heading]) => anchorOf(heading!))
}

/** The relative links of a page. */
function links(path: string): Link[] {
  const found = [...prose(path).matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)]
  return found.map(([, file, anchor]) => ({
    target: file === '' ? path : normalize(join(dirname(path), file!)),
    anchor
  }))
}

const FOREIGN_URL = /https?:\/\/(?!github\.com\/rocketmq-native\/)[^\s)]+/g
const REPOSITORY_URL = /github\.com\/rocketmq-native\/rocketmq-native\/(?:blob|tree)\/main\/([\w./-]*\w)(?:#([\w-]+))?/g
const PAGE = String.raw`(?:(?:docs|internals)/[\w/-]+|ARCHITECTURE|CONTRIBUTING)\.md`
const NAMED_PAGE = new RegExp(String.raw`\b(${PAGE})(?:#([\w-]+))?`, 'g')
/** A heading in quotes, then `in` and its page. Within a string, the quotes are escaped. */
const QUOTED_SECTION = new RegExp(String.raw`"([^"\\\n]+)\\?" in (${PAGE})`, 'g')

/** The pages and headings that a file names anywhere in its text, such as in an error or a comment. */
function mentions(path: string): Link[] {
  const text = read(path).replaceAll(FOREIGN_URL, '')
  const named = [...text.matchAll(NAMED_PAGE), ...text.matchAll(REPOSITORY_URL)]
  const quoted = [...text.matchAll(QUOTED_SECTION)]
  return [
    ...named.map(([, target, anchor]) => ({ target: target!, anchor })),
    ...quoted.map(([, heading, target]) => ({ target: target!, anchor: anchorOf(heading!) }))
  ]
}

function isBroken({ target, anchor }: Link): boolean {
  if (!existsSync(join(root, target))) return true
  return anchor !== undefined && !anchors(target).includes(anchor)
}

/** One line for each link of these files that leads nowhere. */
function brokenLinks(files: string[], linksOf: (path: string) => Link[]): string[] {
  return files.flatMap(file =>
    linksOf(file)
      .filter(isBroken)
      .map(({ target, anchor }) => `${file}: ${target}#${anchor ?? ''}`)
  )
}

/** The other files that a page links to. */
function linkedFrom(page: string): string[] {
  return links(page)
    .map(({ target }) => target)
    .filter(target => target !== page)
}

/** The wanted pages to which none of the starting pages links. */
function unlinked(wanted: string[], starts: string[]): string[] {
  const linked = new Set(starts.flatMap(linkedFrom))
  return wanted.filter(page => !linked.has(page))
}

describe('the documentation', () => {
  it('links to files and headings that are there', () => {
    assert.deepEqual(brokenLinks([...pages, ...pagesIn('examples')], links), [])
  })

  it('has every page and heading that an error, a comment or an example names', () => {
    assert.deepEqual(brokenLinks([...sources, ...pages], mentions), [])
  })

  it('is in the package with all that it links to', () => {
    const { files } = JSON.parse(read('package.json')) as { files: string[] }
    const packed = ['README.md', 'LICENSE', ...files] // npm adds the first two by itself
    const isPacked = (path: string): boolean => packed.some(name => path === name || path.startsWith(`${name}/`))
    const linked = pages.flatMap(page => [page, ...linkedFrom(page)])
    assert.deepEqual(
      [...new Set(linked)].filter(path => !isPacked(path)),
      []
    )
  })

  it('lists every page of the manual in the index', () => {
    const manual = docs.filter(page => page !== index)
    assert.deepEqual(unlinked(manual, [index]), [])
  })

  for (const readme of readmes) {
    it(`links the index and the pages beside it from ${readme}`, () => {
      const translations = readmes.filter(other => other !== readme)
      assert.deepEqual(unlinked([index, ...translations, 'CHANGELOG.md', ...contributorGuides], [readme]), [])
    })
  }

  it('links every page of the internals from a guide for contributors or from their own index', () => {
    const ownIndex = internals.filter(page => page === join('internals', 'README.md'))
    assert.deepEqual(unlinked(internals, [...contributorGuides, ...ownIndex]), [])
  })

  it('gives each page of the manual its own base name, by which the tests of its programs find it', () => {
    const names = docs.map(page => basename(page))
    const repeated = names.filter((name, at) => names.indexOf(name) !== at)
    assert.deepEqual(repeated, [])
  })

  it('has the same code and figures in both READMEs', () => {
    const [english, chinese] = readmes.map(readme => ({
      code: read(readme)
        .match(/^```.*?^```/gms)!
        .map(block => block.replaceAll(/ +(?:#|\/\/) .*/g, '')),
      figures: prose(readme)
        .match(/\d+(?:[.,]\d+)+|\d+ MB/g)!
        .sort()
    }))
    assert.deepEqual(chinese, english)
  })

  it('tells the default of every option as it is', () => {
    const rows = docs.flatMap(page => [...read(page).matchAll(/^\| `(\w+)` \| (.*?) \|/gm)])
    const tables = [
      TRANSACTION_PRODUCER_OPTIONS,
      PUSH_CONSUMER_OPTIONS,
      LITE_PULL_CONSUMER_OPTIONS,
      SIMPLE_CONSUMER_OPTIONS,
      WRITABLE_OPTIONS,
      TLS_OPTIONS,
      SERVER_OPTIONS,
      BROKER_OPTIONS,
      NAME_SERVER_OPTIONS,
      STORE_OPTIONS
    ]
    const options = tables.flatMap(table => Object.entries(table) as [string, Option<unknown>][])
    const wrong = options.filter(([name, { default: value }]) => {
      const told = rows.filter(([, option]) => option === name).map(([, , text]) => text)
      // `options.autoBatch` reads as false when it is not set, but passing false has another effect.
      if (name === 'autoBatch') return !told.includes('not set')
      const isPlain = typeof value === 'number' || typeof value === 'boolean'
      return isPlain ? !told.includes(`\`${value}\``) : told.length === 0
    })
    assert.deepEqual(wrong, [])
  })
})
