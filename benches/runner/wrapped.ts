import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { ownedUntilExit } from '../../__test__/support/owned.js'
import type { Options } from './options.js'

/** Runs a scenario in a new process behind a wrapper's command. That process prints and saves the results. */
export async function runWrapped(
  [command, ...wrapperArguments]: readonly [string, ...string[]],
  scenario: string,
  { values, quick }: Options
): Promise<void> {
  const options = Object.entries(values).map(([name, value]) => `--${name}=${value}`)
  const again = [process.execPath, process.argv[1]!, scenario, ...options, ...(quick ? ['--quick'] : [])]
  const child = spawn(command, [...wrapperArguments, ...again], { stdio: 'inherit' })
  // Not SIGKILL, which would leave its servers running.
  const disown = ownedUntilExit(() => child.kill('SIGTERM'))
  const [code] = await once(child, 'exit').finally(disown)
  if (code !== 0) process.exitCode = 1
}
