/** Writing files so that they outlive a power failure. */
import { mkdir, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { renameFile } from './rename.js'

/** Makes the creation, renaming and removal of a directory's entries durable. Windows neither needs nor allows that. */
export async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return
  await using directory = await open(path, 'r')
  await directory.sync()
}

/** Durably creates a directory and its parents, for their owner only. */
export async function makePrivateDirectory(path: string): Promise<void> {
  const first = await mkdir(resolve(path), { recursive: true, mode: 0o700 })
  if (first === undefined) return
  for (let made = resolve(path); made.length >= first.length; made = dirname(made)) await syncDirectory(dirname(made))
}

/** Durably writes or extends a file that only its owner can read. A crash can leave a part of it. */
export async function writePrivateFile(
  path: string,
  content: string | readonly Buffer[],
  flags: 'w' | 'a' = 'w'
): Promise<void> {
  await makePrivateDirectory(dirname(path))
  await using file = await open(path, flags, 0o600)
  for (const part of typeof content === 'string' ? [content] : content) await file.writeFile(part)
  await file.sync()
  await syncDirectory(dirname(path))
}

/** Durably writes a file that has no secret. After a crash it has its old or its new content. */
export async function replaceFile(path: string, content: string): Promise<void> {
  const temporary = `${path}.tmp`
  const handle = await open(temporary, 'w')
  try {
    await handle.writeFile(content)
    await handle.sync()
  } finally {
    await handle.close()
  }
  await renameFile(temporary, path)
  await syncDirectory(dirname(path))
}
