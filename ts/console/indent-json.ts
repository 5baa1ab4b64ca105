/** Limits indentation, so that deep nesting cannot multiply the size of a body. */
const MAX_INDENTS = 40
const TOKEN = /"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g

/**
 * Pretty-prints JSON without changing its values: `JSON.parse` would round long integers such as ids. Undefined unless it is an
 * object or array.
 */
export function indentJson(text: string): string | undefined {
  if (!/^\s*[[{]/.test(text) || !isJson(text)) return undefined
  const lines: string[] = []
  let line = ''
  let depth = 0
  const next = (): void => {
    lines.push(line)
    line = '  '.repeat(Math.min(depth, MAX_INDENTS))
  }
  let before = ''
  for (const [token] of text.matchAll(TOKEN)) {
    const opened = before === '{' || before === '['
    if (token === '}' || token === ']') {
      depth--
      if (!opened) next()
    } else if (opened) {
      next()
    }
    line += token === ':' ? ': ' : token
    if (token === '{' || token === '[') depth++
    else if (token === ',') next()
    before = token
  }
  return [...lines, line].join('\n')
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
