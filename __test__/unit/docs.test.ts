/** The pages that users read: what they link to is there, and what they say of options is so. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path/posix'
import { describe, it } from 'node:test'
import { LITE_PULL_CONSUMER_OPTIONS } from '../../ts/consumer/lite-pull/options.js'
import { PUSH_CONSUMER_OPTIONS } from '../../ts/consumer/config/options.js'
import type { Option } from '../../ts/options.js'
import { TRANSACTION_PRODUCER_OPTIONS } from '../../ts/producer/transaction/options.js'
import { WRITABLE_OPTIONS } from '../../ts/producer/writable.js'
import { TLS_OPTIONS } from '../../ts/remoting/tls-settings.js'
import { BROKER_OPTIONS, NAME_SERVER_OPTIONS, SERVER_OPTIONS } from '../../ts/server/options.js'
import { STORE_OPTIONS } from '../../ts/store/options.js'
import { repositoryRoot } from './helpers/repository.js'
import { SIMPLE_CONSUMER_OPTIONS } from '../../ts/consumer/pop/options.js'

const root = repositoryRoot()
const read = (path: string): string => readFileSync(join(root, path), 'utf8')
const pagesIn = (folder: string): string[] =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.md'))
    .map(name => `${folder}/${name}`)
const [docs, internals] = [pagesIn('docs'), pagesIn('internals')]
const readmes = ['README.md', 'README.zh-CN.md']
const pages = [...readmes, 'CHANGELOG.md', 'ARCHITECTURE.md', 'CONTRIBUTING.md', ...docs, ...internals]

/** A page without its programs. */
function prose(path: string): string {
  return read(path).replaceAll(/^```.*?^```/gms, '')
}

/** The anchors that GitHub gives to the headings of a page. */
function anchors(path: string): string[] {
  const headings = prose(path).matchAll(/^#+ (.+)$/gm)
  return [...headings].map(([, text]) =>
    text!
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-')
  )
}

/** Relative links of a page: the file from the root on, and the anchor if there is one. */
function links(path: string): { target: string; anchor: string | undefined }[] {
  const found = [...prose(path).matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)]
  return found.map(([, file, anchor]) => ({
    target: file === '' ? path : normalize(join(dirname(path), file!)),
    anchor
  }))
}

const linkedFrom = (page: string) => links(page).map(({ target }) => target)

describe('the documentation', () => {
  it('links to files and headings that are there', () => {
    const broken = pages.flatMap(page =>
      links(page)
        .filter(({ target, anchor }) => {
          if (!existsSync(join(root, target))) return true
          return anchor !== undefined && !anchors(target).includes(anchor)
        })
        .map(({ target, anchor }) => `${page}: ${target}#${anchor ?? ''}`)
    )
    assert.deepEqual(broken, [])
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

  for (const readme of readmes) {
    it(`is linked from ${readme}, page by page`, () => {
      const linked = new Set([
        ...linkedFrom(readme),
        ...linkedFrom('ARCHITECTURE.md').filter(to => internals.includes(to))
      ])
      assert.deepEqual(
        pages.filter(page => page !== readme && !linked.has(page)),
        []
      )
    })
  }

  it('has the same code and figures in both READMEs', () => {
    const [english, chinese] = readmes.map(readme => ({
      code: read(readme)
        .match(/^```.*?^```/gms)!
        .map(block => block.replaceAll(/ +(?:#|\/\/) .*/g, '')),
      figures: prose(readme)
        .match(/\d+(?:,\d{3})+|\d+ MB/g)!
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
      const isPlain = typeof value === 'number' || typeof value === 'boolean'
      return isPlain ? !told.includes(`\`${value}\``) : told.length === 0
    })
    assert.deepEqual(wrong, [])
  })
})
