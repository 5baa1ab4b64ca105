/**
 * The arguments for `spawn()` and its like. On Windows npm is a batch file, which needs a shell. For a shell Node.js
 * wants one line, and prints a deprecation warning if it gets a list of words.
 */
export function spawnArguments(program, words, options) {
  if (process.platform !== 'win32' || program !== 'npm') return [program, words, options]
  return [[program, ...words].join(' '), [], { ...options, shell: true }]
}
