/** Apache's gRPC SDKs on their default settings, each in a process that a driver in ../sdks controls. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { LineProcess } from '../../support/line-process.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { pipPackage } from '../../support/pip.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import { ownClassPath, QUICK_JVM_FLAGS } from './java-peer.js'

const PYTHON_SDK = 'rocketmq-python-client==5.1.2'
const drivers = join(repositoryRoot(), '__test__', 'interop', 'sdks')

export const SDK_LANGUAGES = ['Java', 'Python', 'Node.js', 'Go'] as const
/** The driver for Rust knows only plain sends and simple consumers. */
export type SdkLanguage = (typeof SDK_LANGUAGES)[number] | 'Rust'

/** The class path of the SDK for Java and the programs that use it; Maven fetches it on first use. */
export const javaSdkClassPath = (): Promise<string> => ownClassPath(join(drivers, 'java-sdk'))

/** The PYTHONPATH of the SDK for Python; pip installs it on first use. */
export const pythonSdkPath = (): Promise<string> => pipPackage(PYTHON_SDK)

/** The driver of the SDK for Go. Go fetches the modules on first use, and rebuilds it only after a change. */
export async function goSdkDriver(): Promise<string> {
  const program = join(repositoryRoot(), '.cache', `go-sdk-driver${process.platform === 'win32' ? '.exe' : ''}`)
  // Without optimization and debug information, because it takes far longer to compile than it runs.
  const flags = ['-buildvcs=false', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-w']
  await promisify(execFile)('go', ['build', ...flags, '-o', program, '.'], { cwd: join(drivers, 'go-sdk') })
  return program
}

async function rustSdkDriver(): Promise<string> {
  const target = join(repositoryRoot(), '.cache', 'rust-sdk')
  await promisify(execFile)('cargo', ['build', '--quiet', '--locked', '--target-dir', target], {
    cwd: join(drivers, 'rust-sdk')
  })
  return join(target, 'debug', 'rust-sdk-driver')
}

export interface SdkMessage {
  body: string
  tag?: string
  keys?: string[]
  properties?: Record<string, string>
  messageGroup?: string
  liteTopic?: string
  deliverAtMs?: number
  priority?: number
  /** The producer commits one that is left `open` when the broker checks it. */
  transaction?: 'commit' | 'rollback' | 'open'
}

export interface Received extends Required<Pick<SdkMessage, 'body' | 'tag' | 'keys' | 'properties'>> {
  id: string
  attempt: number
  liteTopic?: string
}

export interface SdkOptions {
  endpoints: string
  topic: string
  accessKey?: string
  secretKey?: string
}

interface ConsumerOptions extends SdkOptions {
  group: string
  filter?: string
}

/** An offset option. Only Java and Node.js have them. */
export type LiteStart = `${'min' | 'max'} 0` | `${'offset' | 'tail' | 'time'} ${number}`

type Ask = <T>(op: string, request?: object) => Promise<T>

function receiving(ask: Ask) {
  /** Receives once. A message that is not acknowledged becomes visible again after a second. */
  const receive = (ack = true) => ask<Received[]>('receive', { ack })
  async function take(count: number, ack = true): Promise<Received[]> {
    const taken: Received[] = []
    await until(`${count} messages are received`, async () => taken.push(...(await receive(ack))) >= count)
    return taken
  }
  return { receive, take, close: () => ask('close') }
}

const subscribing = (ask: Ask) => ({
  subscribe: (liteTopic: string, from?: LiteStart) => ask('subscribe', { liteTopic, from }),
  unsubscribe: (liteTopic: string) => ask('unsubscribe', { liteTopic }),
  /** Those that it believes to have. Only Java tells. */
  names: () => ask<string[]>('names')
})

/** One SDK. Its clients end with it. */
export class Sdk implements AsyncDisposable {
  readonly #home = new TemporaryDirectory()
  readonly #pushed = new Map<string, Received[]>()
  #process!: LineProcess
  #clients = 0

  static async start(language: SdkLanguage): Promise<Sdk> {
    const sdk = new Sdk()
    // Each SDK writes logs into the home directory.
    const env: NodeJS.ProcessEnv = { ...process.env, HOME: sdk.#home.path }
    let command = [process.execPath, join(__dirname, '..', 'sdks', 'driver.js')]
    if (language === 'Java') {
      command = [
        'java',
        ...QUICK_JVM_FLAGS,
        `-Duser.home=${sdk.#home.path}`,
        '-cp',
        await javaSdkClassPath(),
        'SdkDriver'
      ]
    } else if (language === 'Python') {
      env['PYTHONPATH'] = await pythonSdkPath()
      command = ['python3', join(drivers, 'driver.py')]
    } else if (language === 'Go') {
      command = [await goSdkDriver()]
    } else if (language === 'Rust') {
      command = [await rustSdkDriver()]
    }
    const onEvent = (event: object) => {
      const { name, message } = event as { name: string; message: Received }
      sdk.#pushed.get(name)!.push(message)
    }
    sdk.#process = new LineProcess(`the SDK for ${language}`, command[0]!, command.slice(1), { env, onEvent })
    return sdk
  }

  async producer(options: SdkOptions) {
    const { ask } = await this.#client('producer', options)
    return {
      send: (message: SdkMessage) => ask<{ id: string; recallHandle: string }>('send', message),
      recall: (handle: string) => ask('recall', { handle })
    }
  }

  async simpleConsumer(options: ConsumerOptions) {
    return receiving((await this.#client('simple', options)).ask)
  }

  /** Only Java and Python have one. */
  async liteSimpleConsumer(options: ConsumerOptions) {
    const { ask } = await this.#client('liteSimple', options)
    return { ...receiving(ask), ...subscribing(ask) }
  }

  /** Its listener fails for the body `fail`. Except in Python, it suspends the first message with the body `suspend` for a second. */
  async litePushConsumer(options: ConsumerOptions) {
    const { ask, pushed } = await this.#client('litePush', options)
    return { pushed, ...subscribing(ask), close: () => ask('close') }
  }

  /** Its listener fails for the body `fail`. */
  async pushConsumer(options: ConsumerOptions): Promise<Received[]> {
    return (await this.#client('push', options)).pushed
  }

  async #client(kind: string, options: SdkOptions) {
    const [name, pushed] = [String(++this.#clients), new Array<Received>()]
    this.#pushed.set(name, pushed)
    const ask = <T>(op: string, request: object = {}) =>
      this.#process.ask<T>(op, { name, topic: options.topic, ...request })
    await ask(kind, { filter: '*', ...options })
    return { ask, pushed }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process[Symbol.asyncDispose]()
    this.#home[Symbol.dispose]()
  }
}
