/** A program that emits declarations has to name the types that it infers from ours, which needs them exported. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { it } from 'node:test'
import type { Node } from 'typescript/ast' with { 'resolution-mode': 'import' }
import type { Symbol as Declared } from 'typescript/sync' with { 'resolution-mode': 'import' }
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'

const root = repositoryRoot()

/** Only the package itself and its tests pass these to constructors. */
const WIRING = new Set(['AdminRequests', 'ClientRegistry', 'Host', 'ReceivedFrom'])

function entryPoints(): string[] {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  return Object.values<{ require?: { types: string } }>(exports).flatMap(({ require }) =>
    require === undefined ? [] : [join(root, require.types)]
  )
}

const hasModifier = (node: Node, kind: number): boolean =>
  (node as { modifiers?: readonly Node[] }).modifiers?.some(modifier => modifier.kind === kind) === true

it('every type in a public signature is exported by an entry point', async t => {
  const { API, SymbolFlags } = await import('typescript/sync')
  const ast = await import('typescript/ast')
  using directory = new TemporaryDirectory()
  const config = join(directory.path, 'tsconfig.json')
  writeFileSync(config, JSON.stringify({ compilerOptions: { module: 'NodeNext' }, files: entryPoints() }))
  const api = new API({ cwd: directory.path })
  t.after(() => api.close())
  const { program, checker } = api.createSnapshot({ openProjects: [config] }).getProjects()[0]!

  const resolved = (symbol: Declared): Declared =>
    symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
  const exported = new Set(
    entryPoints()
      .flatMap(file => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
      .map(resolved)
  )
  assert.ok(exported.size > 100, `only ${exported.size} exports were found`)

  const isInternal = (node: Node): boolean =>
    hasModifier(node, ast.SyntaxKind.ProtectedKeyword) ||
    node.getSourceFile().text.slice(node.pos, node.getStart()).includes('@internal')

  function namesIn(node: Node, names: Node[] = []): Node[] {
    if (ast.isTypeReferenceNode(node)) names.push(node.typeName)
    if (ast.isImportTypeNode(node) && node.qualifier !== undefined) names.push(node.qualifier)
    if (ast.isExpressionWithTypeArguments(node)) names.push(node.expression)
    node.forEachChild(child => void (isInternal(child) || namesIn(child, names)))
    return names
  }

  const missing: string[] = []
  const reached = new Set(exported)
  for (const owner of reached) {
    const names = owner.declarations.flatMap(declaration => namesIn(declaration.resolve()!))
    for (const type of checker.getSymbolAtLocation(names).map(symbol => resolved(symbol!))) {
      const declaration = type.declarations[0]
      if (declaration === undefined || reached.has(type) || type.flags & SymbolFlags.TypeParameter) continue
      const file = relative(root, declaration.resolve()!.getSourceFile().fileName)
      if (!file.startsWith('dist') || WIRING.has(type.name)) continue
      reached.add(type)
      // The compiler writes out an alias that is private to its file, so only the types inside it need names.
      const isWrittenOut =
        type.flags & SymbolFlags.TypeAlias && !hasModifier(declaration.resolve()!, ast.SyntaxKind.ExportKeyword)
      if (!isWrittenOut) missing.push(`${type.name} of ${file}, in ${owner.name}`)
    }
  }
  assert.deepEqual(missing, [])
})
