import { cpSync, readFileSync, readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { repositoryRoot } from './repository.js'

const TEST_ADDON = process.env['ROCKETMQ_TEST_ADDON']

/** The environment of a program that has to find the addon as a user's does. */
export const USER_ENV = { ...process.env, ROCKETMQ_TEST_ADDON: undefined }

/** Copies the package's files into a directory, with the addon under test in the place of the optimized one. */
export function copyPackage(directory: string): void {
  const { files } = JSON.parse(readFileSync(join(repositoryRoot(), 'package.json'), 'utf8')) as { files: string[] }
  const isNeeded = (name: string) => (name.endsWith('.node') ? TEST_ADDON === undefined : files.includes(name))
  const names = ['package.json', 'README.md', 'LICENSE', ...readdirSync(repositoryRoot()).filter(isNeeded)]
  for (const path of names.map(name => join(repositoryRoot(), name)).concat(TEST_ADDON ?? [])) {
    cpSync(path, join(directory, basename(path)), { recursive: true })
  }
}
