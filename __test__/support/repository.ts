import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

/** The root directory of this repository: the tests run from build/, and the files that they read lie outside it. */
export function repositoryRoot(): string {
  for (let directory = __dirname; ; directory = dirname(directory)) {
    if (existsSync(join(directory, 'package.json'))) return directory
    if (directory === dirname(directory)) throw new Error(`no package.json above ${__dirname}`)
  }
}

/** A program of `crates/testkit`, as `npm run build:debug` has built it. */
export function testProgram(name: string): string {
  const file = process.platform === 'win32' ? `${name}.exe` : name
  const usual = join(process.env['CARGO_TARGET_DIR'] ?? 'target', 'debug')
  const path = resolve(repositoryRoot(), process.env['ROCKETMQ_TEST_PROGRAMS'] ?? usual, file)
  if (!existsSync(path)) throw new Error(`${path} is missing: run npm run build:debug`)
  return path
}
