/** Commands and scripts for the user's shell: sh, and on Windows also cmd.exe and PowerShell. */
import { join, sep } from 'node:path'

type Variables = Readonly<Record<string, string>>

/** A script that sets environment variables in the shell that runs it. */
export interface VariablesScript {
  readonly shell: string
  readonly path: string
  readonly text: string
  /** What to type in that shell. */
  readonly command: string
}

const forSh = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`
/** PowerShell takes typographic quotes for plain ones. */
const forPowerShell = (text: string): string => `'${text.replace(/['\u2018-\u201b]/g, '$&$&')}'`

/** An address as one argument, in every shell of this system. Single quotes do not quote in cmd.exe. */
export function quotedAddress(address: string): string {
  return process.platform === 'win32' ? `"${address}"` : forSh(address)
}

/** A path as one argument, in quotes if it needs them. */
export function quotedPath(path: string): string {
  return /^[\w./:-]+$/.test(path) ? path : quotedAddress(path)
}

/** The scripts `client.*` in `directory`, one for each shell of this system. */
export function variablesScripts(directory: string, variables: Variables): VariablesScript[] {
  const lines = (line: (name: string, value: string) => string): string =>
    Object.entries(variables)
      .map(([name, value]) => line(name, value))
      .join('')
  const [env, cmd, ps1] = [join(directory, 'client.env'), join(directory, 'client.cmd'), join(directory, 'client.ps1')]
  const sh = {
    shell: 'sh',
    path: env,
    text: lines((name, value) => `export ${name}=${forSh(value)}\n`),
    command: `. ${forSh(env)}`
  }
  if (process.platform !== 'win32') return [sh]
  // cmd.exe reads a script in the console's code page, so the script must not spell out its own directory.
  const forCmd = (value: string): string =>
    value
      .split(directory + sep)
      .map(part => part.replaceAll('%', '%%'))
      .join('%~dp0')
  return [
    {
      shell: 'cmd.exe',
      path: cmd,
      text: lines((name, value) => `@set "${name}=${forCmd(value)}"\r\n`),
      command: `call "${cmd}"`
    },
    {
      shell: 'PowerShell',
      path: ps1,
      // Windows PowerShell knows UTF-8 only by its byte order mark.
      text: `\ufeff${lines((name, value) => `$env:${name} = ${forPowerShell(value)}\r\n`)}`,
      command: `. ${forPowerShell(ps1)}`
    },
    sh
  ]
}
