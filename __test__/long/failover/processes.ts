/** Three `rocketmq-native broker --peers` processes, and the links between them. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import type { NodePlan } from '../../../ts/cluster/network.js'
import { main } from '../../support/cli.js'
import { USER_ENV } from '../../support/package-copy.js'
import { type BrokerProperties, writeProperties } from '../../support/servers/server-process.js'

const SETTINGS = {
  // Small, so that replication and truncation cross the ends of files.
  mappedFileSizeCommitLog: 8 * 1024 * 1024,
  transactionCheckInterval: 1_000,
  transactionTimeOut: 2_000,
  transactionCheckMax: 1_000,
  messageDelayLevel: '1s 3s'
}

export class NodeProcess {
  readonly address: string
  #child: ChildProcess | undefined
  #tearAt: number | undefined
  /** In front of its replication port. */
  readonly #tearingProxy = createServer({ noDelay: true }, slave => {
    const master = connect({ host: '127.0.0.1', port: this.plan.config.haAdvertisedPort, noDelay: true })
    slave
      .on('error', () => undefined)
      .on('close', () => master.destroy())
      .pipe(master)
    master.on('error', () => undefined).on('close', () => slave.destroySoon())
    master.on('data', (chunk: Buffer) => {
      if (this.#tearAt === undefined || chunk.length < 200) return void slave.write(chunk)
      slave.write(chunk.subarray(0, Math.floor(chunk.length * this.#tearAt)))
      master.destroy()
    })
  }).unref()

  constructor(
    readonly index: number,
    readonly plan: NodePlan,
    private readonly settings: BrokerProperties = {},
    private readonly flags: readonly string[] = []
  ) {
    this.address = `127.0.0.1:${plan.port}`
  }

  /** `program` is the command line of another build. */
  async start(program = main): Promise<void> {
    if (!this.#tearingProxy.listening) await once(this.#tearingProxy.listen(0, '127.0.0.1'), 'listening')
    const { dataDir, peers, port, nameServerPort } = this.plan
    const config = writeProperties(`${dataDir}.conf`, {
      ...SETTINGS,
      haAdvertisedPort: (this.#tearingProxy.address() as AddressInfo).port,
      ...this.settings
    })
    const flags = [
      '--peers',
      peers,
      '--port',
      port,
      '--name-server-port',
      nameServerPort,
      '--data',
      dataDir,
      '-c',
      config,
      ...this.flags
    ]
    const log = openSync(`${dataDir}.log`, 'a')
    // Another release has its own addon.
    const env = program === main ? process.env : USER_ENV
    this.#child = spawn(process.execPath, [program, 'broker', ...flags.map(String)], {
      env,
      stdio: ['ignore', log, log]
    })
    closeSync(log)
  }

  get pid(): number {
    return this.#child!.pid!
  }

  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name)
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.#child!
    assert.equal(child.exitCode ?? child.signalCode, null, `node ${this.index} has exited by itself`)
    child.kill(signal)
    await once(child, 'exit', { signal: AbortSignal.timeout(60_000) })
    if (signal === 'SIGTERM') assert.equal(child.exitCode, 0)
  }

  /** From now on, breaks each link to a slave after this fraction of the next records; `undefined` ends that. */
  tearLinks(fraction: number | undefined): void {
    this.#tearAt = fraction
  }

  residentMegabytes(): number {
    return Math.round(Number(execFileSync('ps', ['-o', 'rss=', '-p', String(this.pid)])) / 1024)
  }
}
