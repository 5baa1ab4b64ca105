import assert from 'node:assert/strict'
import { closeSync, openSync, readSync, readdirSync, writeSync } from 'node:fs'
import { join } from 'node:path'

function head(path: string): Buffer {
  const [file, bytes] = [openSync(path, 'r'), Buffer.alloc(1 << 20)]
  readSync(file, bytes, 0, bytes.length, 0)
  closeSync(file)
  return bytes
}

/** Whether a file of `directory` has `text` in its first megabyte. */
export function hasText(directory: string, text: string): boolean {
  return readdirSync(directory).some(name => head(join(directory, name)).includes(text))
}

/** Flips a bit in the first byte of `text`, where a file of `directory` first has it. Returns whether the byte is right again. */
export function flipBit(directory: string, text: string): () => boolean {
  const find = (): string | undefined =>
    readdirSync(directory)
      .map(name => join(directory, name))
      .find(path => head(path).includes(text))
  const path = find()
  assert.ok(path !== undefined, `no file in ${directory} has "${text}"`)
  const [at, file] = [head(path).indexOf(text), openSync(path, 'r+')]
  writeSync(file, Buffer.of(text.charCodeAt(0) ^ 8), 0, 1, at)
  closeSync(file)
  return () => find() !== undefined
}
