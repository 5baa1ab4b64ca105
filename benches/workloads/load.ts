/** A load process as the benchmark sees it. */
import { join } from 'node:path'
import { peerClassPath } from '../../__test__/interop/helpers/java-peer.js'
import { LineProcess } from '../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { repositoryRoot } from '../../__test__/support/repository.js'

/** The outcome of sending at a fixed rate. Latencies run from the intended send time to the listener. */
export interface Offered {
  /** Deliveries, over all groups. */
  readonly received: number
  /** Sends that were not acknowledged. */
  readonly failed: number
  /** Deliveries of acknowledged messages that did not come. */
  readonly missing: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

/** The outcome of reading a backlog. */
export interface Drained {
  readonly perSecond: number
}

/** One producer and its consumers, in a process of their own. */
export class Load implements AsyncDisposable {
  private constructor(
    private readonly process: LineProcess,
    private readonly home?: TemporaryDirectory
  ) {}

  /** Starts load-process.ts with its arguments. */
  static node(...programArguments: string[]): Load {
    const program = join(__dirname, 'load-process.js')
    return new Load(
      new LineProcess(`the ${programArguments[0]} load`, process.execPath, [program, ...programArguments])
    )
  }

  /** Starts Apache's client. */
  static async java(nameServer: string): Promise<Load> {
    const home = new TemporaryDirectory()
    const classPath = await peerClassPath(join(repositoryRoot(), 'benches', 'workloads', 'java'))
    const java = [`-Duser.home=${home.path}`, '-cp', classPath, 'WorkloadClient', nameServer]
    return new Load(new LineProcess('the Java load', 'java', java), home)
  }

  get pid(): number {
    return this.process.pid
  }

  /** For servers whose topics are created through their client. */
  createTopics(topics: readonly string[]): Promise<void> {
    return this.process.ask('createTopics', { topics })
  }

  /** Replaces its consumers by one for each group. */
  subscribe(topics: readonly string[], groups: readonly string[]): Promise<void> {
    return this.process.ask('subscribe', { topics, groups })
  }

  /** Sends `count` messages at `rate` a second, and waits for their deliveries. */
  offer(topics: readonly string[], body: Buffer, rate: number, count: number): Promise<Offered> {
    return this.process.ask('offer', { topics, body: body.toString('base64'), rate, count: Math.ceil(count) })
  }

  /** Reads `count` messages as a new group. */
  drain(topic: string, group: string, count: number): Promise<Drained> {
    return this.process.ask('drain', { topics: [topic], groups: [group], count })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.process[Symbol.asyncDispose]()
    this.home?.[Symbol.dispose]()
  }
}
