/** The table of tests for backups, in a directory. `s3/commands` runs it on S3. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join, sep } from 'node:path'
import { describe } from 'node:test'
import { type Place, testBackupsIn } from '../../support/checks/backup-table.js'
import { TemporaryDirectory } from '../../support/owned.js'

async function newDirectory(): Promise<Place> {
  const directory = new TemporaryDirectory()
  const location = join(directory.path, 'backup')
  // A running backup renames its files.
  const isFile = (name: string) => statSync(join(location, name), { throwIfNoEntry: false })?.isFile()
  return {
    location,
    env: {},
    async names() {
      const entries = existsSync(location) ? readdirSync(location, { recursive: true, encoding: 'utf8' }) : []
      return entries.filter(isFile).map(name => name.replaceAll(sep, '/'))
    },
    read: name => readFile(join(location, name)),
    write: (name, bytes) => writeFile(join(location, name), bytes),
    remove: name => rm(join(location, name)),
    [Symbol.dispose]: () => directory[Symbol.dispose]()
  }
}

describe('a backup in a directory', { concurrency: 2 }, () => testBackupsIn(newDirectory))
