/** A dependency between two modules. */
export type Edge = readonly [from: string, to: string]

/** Finds cycles, each as `a -> b -> a`; empty only if there is none. Edges from a module to itself are ignored. */
export function findCycles(edges: readonly Edge[]): string[] {
  const cycles = new Set<string>()
  const visited = new Set<string>()
  const visit = (node: string, path: readonly string[]): void => {
    if (path.includes(node)) cycles.add([...path.slice(path.indexOf(node)), node].join(' -> '))
    if (visited.has(node)) return
    visited.add(node)
    for (const [from, to] of edges) if (from === node && to !== node) visit(to, [...path, node])
  }
  for (const [from] of edges) visit(from, [])
  return [...cycles]
}
