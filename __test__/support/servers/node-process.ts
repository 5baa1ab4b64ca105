/** A node as an operator runs it: a process of `rocketmq-native broker`, with ports and a directory that outlive it. */
import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import type { NodePlan } from '../../../ts/cluster/network.js'
import { type Cli, spawnCli } from '../cli.js'
import { until } from '../until.js'
import { type BrokerProperties, writeProperties } from './server-process.js'

export class NodeProcess {
  readonly dataDir: string
  readonly nameServer: string
  readonly address: string
  readonly grpcAddress: string
  /** The latest run, until it is stopped. */
  process: Cli | undefined
  #latestFlags: readonly string[] = []

  /** A change of `settings` or `env` applies from the next start on. */
  constructor(
    readonly index: number,
    readonly plan: NodePlan,
    private readonly commonFlags: readonly string[],
    public settings: BrokerProperties,
    public env: NodeJS.ProcessEnv
  ) {
    this.dataDir = plan.dataDir
    this.nameServer = `127.0.0.1:${plan.nameServerPort}`
    this.address = `127.0.0.1:${plan.port}`
    this.grpcAddress = `127.0.0.1:${plan.grpcPort}`
  }

  get pid(): number {
    return this.process!.pid!
  }

  /** What the latest run has printed. */
  get output(): string {
    return this.process === undefined ? '' : this.process.stdout + this.process.stderr
  }

  /**
   * Does not wait.
   *
   * @param flags by default those of the previous start
   * @param program the command line of another build
   */
  spawn(flags = this.#latestFlags, program?: string): Cli {
    this.#latestFlags = flags
    const ports = ['--port', this.plan.port, '--grpc-port', this.plan.grpcPort]
    if (!flags.includes('--join')) ports.push('--name-server-port', this.plan.nameServerPort)
    const files = ['--data', this.dataDir, '-c', writeProperties(`${this.dataDir}.conf`, this.settings)]
    const all = ['broker', ...files, ...ports.map(String), ...this.commonFlags, ...flags]
    this.process = spawnCli(all, this.env, { program })
    return this.process
  }

  /** Like {@link spawn}, and waits until it serves. */
  async start(flags?: readonly string[], program?: string): Promise<void> {
    await this.spawn(flags, program).untilServing()
  }

  /** Ends the process, if there is one, and appends what it printed to a `.log` file beside the directory. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (this.process === undefined) return
    if (signal === 'SIGKILL') await this.process[Symbol.asyncDispose]()
    else await this.process.interrupt(signal)
    appendFileSync(`${this.dataDir}.log`, this.output)
    this.process = undefined
  }

  /** Like {@link stop}, but fails if the node has exited by itself, or does not leave in time and in order. */
  async stopRunning(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const run = this.process
    assert.ok(run?.isRunning, `node ${this.index} has exited by itself`)
    await Promise.all([this.stop(signal), until(`node ${this.index} has exited`, () => !run.isRunning, { everyMs: 5 })])
    if (signal === 'SIGTERM') assert.equal(await run.exited(), 0)
  }

  freeze(): void {
    process.kill(this.pid, 'SIGSTOP')
  }

  thaw(): void {
    process.kill(this.pid, 'SIGCONT')
  }
}
