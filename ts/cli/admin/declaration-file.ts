/** A declaration in YAML or JSON, which is a subset of it. No error quotes the file, because it may hold a secret by mistake. */
import { createReadStream } from 'node:fs'
import {
  Document,
  LineCounter,
  type YAMLError,
  YAMLMap,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  parseDocument,
  visit
} from 'yaml'
import type { Path } from '../../admin/declaration/paths.js'
import { mistake, pathOf } from '../../admin/declaration/paths.js'
import { SECRET_FORMS } from '../../admin/declaration/secrets.js'
import { entriesAt } from '../../admin/declaration/shape.js'
import type { Declaration } from '../../admin/declaration/types.js'
import { toError, unreadable } from '../../errors.js'
import { unicodeOf } from '../encoding.js'
import type { Io } from '../io.js'
import { CONTROL_CHARACTERS } from '../terminal.js'

const MAX_BYTES = 16 * 1024 * 1024
/** Enough for an anchor that every topic uses, and far too few to exhaust the memory. */
const MAX_ALIASES = 100_000
const QUOTE_IT = 'put text that starts with a sign such as *, %, @ or ! in quotes'

/** The library's own messages may quote the file. */
const CAUSES: Partial<Record<YAMLError['code'], string>> = {
  BAD_DQ_ESCAPE: 'this escape is unknown; write a backslash twice, or use single quotes',
  BAD_INDENT: 'this is indented differently from its neighbors, or a bracket before it is not closed',
  BAD_SCALAR_START: QUOTE_IT,
  BAD_ALIAS: QUOTE_IT,
  BAD_DIRECTIVE: QUOTE_IT,
  TAG_RESOLVE_FAILED: QUOTE_IT,
  BLOCK_AS_IMPLICIT_KEY: 'check the indentation here, and put text that contains ": " in quotes',
  DUPLICATE_KEY: 'this name occurs twice; merge the two entries',
  MISSING_CHAR: 'a quote, bracket, comma or colon is missing here',
  MULTILINE_IMPLICIT_KEY: 'a colon or the space after it is missing here',
  MULTIPLE_DOCS: 'a second document starts here; merge them, or apply each by itself',
  NON_STRING_KEY: `a name must be text; ${QUOTE_IT}`,
  TAB_AS_INDENT: 'YAML is indented with spaces, not with tabs'
}

export class DeclarationFile {
  readonly #name: string
  readonly #lines = new LineCounter()
  readonly #document: Document

  private constructor(name: string, text: string) {
    this.#name = name
    const options = { lineCounter: this.#lines, prettyErrors: false, stringKeys: true, merge: true }
    this.#document = parseDocument(text.replaceAll(/\r\n?/g, '\n').replace(/\n---\s*$/, ''), options)
    const [problem] = [...this.#document.errors, ...this.#document.warnings]
    if (problem !== undefined)
      throw this.#errorAt(problem.pos[0], CAUSES[problem.code] ?? `this is not valid YAML or JSON; ${QUOTE_IT}`)
    const anchors = new Set<string | undefined>()
    visit(this.#document, {
      Collection: (_, { anchor }) => void anchors.add(anchor),
      // YAML reads a forgotten value as null, which would remove the setting.
      Pair: (_, pair) => {
        if (pair.value === null || (isScalar(pair.value) && pair.value.source === '' && pair.value.value === null))
          pair.value = new YAMLMap()
      },
      Alias: (_, alias) => {
        if (!anchors.has(alias.source)) throw this.#errorAt(alias.range![0], QUOTE_IT)
      },
      // YAML reads `010` as 10 or 8, depending on its version.
      Scalar: (_, { value, source = '', range, anchor }) => {
        anchors.add(anchor)
        if (typeof value === 'number' && /^[-+]?0\d/.test(source))
          throw this.#errorAt(range![0], 'write a number without leading zeros, and put text in quotes')
      }
    })
  }

  /** @param file `-` is standard input @throws Error with file and line */
  static async read(file: string, io: Pick<Io, 'stdin'>): Promise<DeclarationFile> {
    const [name, chunks] = [file === '-' ? 'standard input' : file, [] as Buffer[]]
    let bytes = 0
    try {
      for await (const chunk of (file === '-' ? io.stdin : createReadStream(file)) as AsyncIterable<Buffer>) {
        if ((bytes += chunk.length) > MAX_BYTES) break
        chunks.push(chunk)
      }
    } catch (error) {
      throw new Error(`cannot read the declaration: ${unreadable(file, error)}`, { cause: error })
    }
    if (bytes > MAX_BYTES) throw new Error(`${name} has more than 16 MiB; split it, and apply each part`)
    const text = unicodeOf(Buffer.concat(chunks))
    if (text === undefined) throw new Error(`${name} is neither UTF-8 nor UTF-16; save it as UTF-8`)
    return new DeclarationFile(name, text)
  }

  /** Runs `work` on the content, and adds file and line to an error that belongs to a part of it. */
  async use<T>(work: (declaration: Declaration) => Promise<T>): Promise<T> {
    try {
      const declaration = this.#document.toJS({ maxAliasCount: MAX_ALIASES }) as Declaration | null
      refuseLiteralPasswords(declaration)
      return await work(declaration!)
    } catch (error) {
      const path = pathOf(error)
      throw path === undefined ? error : this.#errorAt(this.#offsetOf(path), toError(error).message)
    }
  }

  #errorAt(offset: number, text: string): Error {
    return new Error(`${this.#name}:${Math.max(1, this.#lines.linePos(offset).line)}: ${text}`)
  }

  /** Where the last key of the path is that the file has. */
  #offsetOf(path: Path): number {
    let [node, offset]: [unknown, number] = [this.#document.contents, 0]
    for (const key of path) {
      if (isAlias(node)) node = node.resolve(this.#document)
      const pair = isMap(node) ? node.items.find(each => isScalar(each.key) && each.key.value === key) : undefined
      const start = isSeq(node) ? node.items[key as number] : pair?.key
      if (!isNode(start)) break
      offset = start.range![0]
      node = pair === undefined ? start : pair.value
    }
    return offset
  }
}

export function yamlLines(declaration: Declaration): string[] {
  // With quotes around names such as `no` and `on`, which are booleans for other tools.
  const document = new Document(declaration, { aliasDuplicateObjects: false, compat: 'yaml-1.1' })
  visit(document, {
    // The terminal escapes these characters, which keeps their meaning only in double quotes.
    Scalar: (_, scalar) => {
      if (typeof scalar.value === 'string' && scalar.value.search(CONTROL_CHARACTERS) >= 0) scalar.type = 'QUOTE_DOUBLE'
    },
    Seq: (_, list) => void (list.flow = list.items.every(isScalar))
  })
  const text = document.toString({ lineWidth: 0, doubleQuotedAsJSON: true, flowCollectionPadding: false })
  return text.trimEnd().split('\n')
}

/** Such files are committed and copied. */
function refuseLiteralPasswords(declaration: Declaration | null): void {
  for (const [name, user] of entriesAt(['users'], declaration?.users)) {
    if (typeof (user as { password?: unknown } | null)?.password === 'string')
      throw mistake(['users', name, 'password'], `a file must not contain a password; ${SECRET_FORMS}`)
  }
}
