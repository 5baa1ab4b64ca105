import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { testProgram } from '../../support/repository.js'

export interface DiskFault {
  readonly operation: 'read' | 'write' | 'sync' | 'allocate'
  readonly path: string
  readonly errno: number
}

interface BrokerPlan {
  readonly settings: string
  readonly advertisedPort: number
  readonly isPreferred?: boolean
}

/** Documented in `crates/testkit/examples/sim_server/protocol.rs`. */
type Command =
  | { command: 'stopBroker' | 'killBroker' | 'fillDisk' | 'healDisk' | 'readLog' }
  | { command: 'startNameServer'; controller?: { address: string; directory: string } }
  | { command: 'startBroker'; brokers: BrokerPlan[]; hasOneClock: boolean }
  | { command: 'powerCut'; seed: number; syncCommitLog: boolean }
  | ({ command: 'failDisk' } & DiskFault)
  | { command: 'advance' | 'ageConnections' | 'setWallClock'; ms: number }

/** Each command has one of these fields at most. */
interface Result {
  readonly ports: number[]
  readonly records: [position: number, size: number, checksum: number][]
}

type Response = ({ type: 'done' | 'log'; id: number } & Result) | { type: 'failed'; id: number; text: string }

export type ServerEvent =
  | { type: 'event' | 'panic' | 'removed'; text: string }
  | { type: 'dropped'; text: string; topic: string; count: number }

const REQUEST_TIMEOUT_MS = 120_000

const SERVER = process.env['SIM_SERVER'] ?? testProgram('examples/sim_server')

/** The child process with the servers of one machine, their disk and their clock. */
export class ServerProcess {
  readonly #child = spawn(SERVER, { stdio: ['pipe', 'pipe', 'inherit'] })
  readonly #pending = new Map<number, (response: Response) => void>()
  #nextId = 0
  #ended: string | undefined

  constructor(onEvent: (event: ServerEvent) => void) {
    createInterface(this.#child.stdout).on('line', line => {
      const output = JSON.parse(line) as Response | ServerEvent
      if ('id' in output) this.#pending.get(output.id)?.(output)
      else onEvent(output)
    })
    this.#child.on('close', (code, signal) => this.#end(`the server exited with ${code ?? signal}`))
    for (const source of [this.#child, this.#child.stdin]) source.on('error', error => this.#end(error.message))
  }

  async request(command: Command): Promise<Result> {
    if (this.#ended !== undefined) throw new Error(this.#ended)
    const id = this.#nextId++
    const timer = setTimeout(() => this.#end('the server hangs'), REQUEST_TIMEOUT_MS)
    this.#child.stdin.write(`${JSON.stringify({ id, ...command })}\n`)
    const response = await new Promise<Response>(resolve => this.#pending.set(id, resolve))
    clearTimeout(timer)
    this.#pending.delete(id)
    if (response.type === 'failed') throw new Error(`${command.command}: ${response.text}`)
    return response
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  #end(text: string): void {
    this.#ended = text
    for (const [id, respond] of this.#pending) respond({ type: 'failed', id, text })
  }
}
