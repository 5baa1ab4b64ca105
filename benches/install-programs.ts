/** Programs that rivals need, installed into .cache on first use. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../__test__/support/repository.js'

const run = promisify(execFile)

const NATS_VERSION = 'v2.15.4'

/** An installed program. */
export interface Program {
  readonly command: string
  /** As the program prints it. */
  readonly version: string
}

async function programAt(command: string): Promise<Program> {
  return { command, version: (await run(command, ['--version'])).stdout.trim() }
}

/** Why an installation failed, on one line. */
export function reasonOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).trim().replaceAll(/\s+/g, ' ').slice(0, 400)
}

/**
 * A current nats-server, built by Go. The one on the PATH is the last resort, because Debian's is years old.
 *
 * @throws Error if there is neither
 */
export async function natsServer(): Promise<Program> {
  const directory = join(repositoryRoot(), '.cache', `nats-server-${NATS_VERSION}`)
  const command = join(directory, 'nats-server')
  try {
    if (!existsSync(command)) {
      console.error(`Building nats-server ${NATS_VERSION} with Go, once, into ${directory}`)
      const env = { ...process.env, GOBIN: directory, CGO_ENABLED: '0' }
      await run('go', ['install', `github.com/nats-io/nats-server/v2@${NATS_VERSION}`], { env })
    }
    return await programAt(command)
  } catch (cause) {
    const failure = `Go cannot build nats-server ${NATS_VERSION}: ${reasonOf(cause)}`
    console.error(`${failure}\nTrying the one on the PATH`)
    return programAt('nats-server').catch(() => {
      throw new Error(`no nats-server is on the PATH, and ${failure}`, { cause })
    })
  }
}
