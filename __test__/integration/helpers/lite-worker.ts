/** A member of a lite group in a process of its own, which a test can kill. */
import { join } from 'node:path'
import { OwnedProcess } from '../../support/owned.js'

const PROGRAM = `
const rpcHook = {
  doBeforeRequest() {},
  doAfterResponse: (_address, { extFields }) => extFields.handsBack && console.log('handed back')
}
const options = { ...JSON.parse(process.argv[2]), rpcHook, onError() {} }
const consumer = new (require(process.argv[1]).LiteTopicConsumer)(options)
consumer.eachMessage(async ({ body }, { liteTopic }) => {
  console.log(liteTopic)
  if (String(body) === 'fails') throw new Error('no good')
  await new Promise(() => {})
})
consumer.start()`

/** Its listener throws for the body `fails`, and never finishes any other message. */
export class LiteWorker implements AsyncDisposable {
  /** The lite topic of each call. */
  readonly started: string[] = []
  /** How many hand-backs the broker has confirmed. */
  handBacks = 0
  readonly #process: OwnedProcess

  constructor(options: object) {
    const words = ['-e', PROGRAM, join(__dirname, '../../../ts/index.js'), JSON.stringify(options)]
    this.#process = new OwnedProcess(process.execPath, words, { onLine: line => this.#note(line) })
  }

  async kill(): Promise<void> {
    await this.#process.kill()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill()
  }

  #note(line: string): void {
    if (line === 'handed back') this.handBacks++
    else this.started.push(line)
  }
}
