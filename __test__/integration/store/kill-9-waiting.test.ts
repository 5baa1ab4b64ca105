/** kill -9 while messages wait: for their level, their time, another attempt, or the end of their transaction. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type MessageExt, TransactionProducer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TextConsumer } from '../../support/clients/text-consumer.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const ROUNDS = 6
/** Another one kills at other moments. */
const SEED = Number(process.env['KILL_SEED'] ?? 1)
const SENDERS = 8
/** Messages a round. */
const SENT = 280
const TOPIC = 'Waiting'
const PROPERTIES = {
  messageDelayLevel: '1s 1s 1s 1s',
  timerPrecisionMs: 100,
  transactionTimeOut: 100,
  transactionCheckInterval: 100,
  transactionCheckMax: 10_000,
  flushConsumerOffsetInterval: 100
}

/** What a text begins with says what becomes of the message. */
const KINDS = [
  'level',
  'timed',
  'retried',
  'committed',
  'rolled back',
  'asked for',
  'asked for and rolled back'
] as const

const isRolledBack = (text: string): boolean => text.includes('rolled back')
const outcome = (text: string) => (isRolledBack(text) ? 'ROLLBACK_MESSAGE' : 'COMMIT_MESSAGE')

/** Numbers from 0 to below 1 that are the same for each seed. */
function chances(seed: number): () => number {
  return () => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647
}

/** All that was sent and received, in all the lives of the server. */
class Load {
  readonly acknowledged = new Set<string>()
  /** By text the places in the topic from which it was consumed. */
  readonly consumed = new Map<string, Set<string>>()
  readonly #chance: () => number
  #sent = 0

  constructor(chance: () => number) {
    this.#chance = chance
  }

  /** Sends messages of all kinds until they are enough, or the server is gone. */
  async send(producer: TransactionProducer): Promise<void> {
    const end = this.#sent + SENT
    const sender = async (): Promise<void> => {
      while (this.#sent < end) {
        const text = `${KINDS[this.#sent % KINDS.length]!} ${++this.#sent}`
        if (!(await this.#sendOne(producer, text).catch(() => false))) return
        this.acknowledged.add(text)
      }
    }
    await Promise.all(Array.from({ length: SENDERS }, sender))
  }

  async #sendOne(producer: TransactionProducer, text: string): Promise<boolean> {
    const message = { topic: TOPIC, body: text }
    if (text.startsWith('level')) await producer.send({ ...message, delayTimeLevel: 1 })
    else if (text.startsWith('timed')) await producer.send({ ...message, delayMs: Math.ceil(this.#chance() * 1_000) })
    else if (text.startsWith('retried')) await producer.send(message)
    else {
      await producer.sendMessageInTransaction(message, () => (text.startsWith('asked') ? undefined : outcome(text)))
    }
    return true
  }

  /** Of those that are to be retried the first attempt fails. */
  consume([message]: readonly MessageExt[]): 'RECONSUME_LATER' | undefined {
    const text = message!.body.toString()
    if (text.startsWith('retried') && message!.reconsumeTimes === 0) return 'RECONSUME_LATER'
    const places = this.consumed.get(text) ?? new Set()
    this.consumed.set(text, places.add(`${message!.queueId} ${message!.queueOffset.toString()}`))
    return undefined
  }

  get missing(): string[] {
    return [...this.acknowledged].filter(text => !isRolledBack(text) && !this.consumed.has(text))
  }
}

/** Has a producer and a consumer at the server while `work` goes on. */
async function withClients(
  { nameServer }: NativeServer,
  load: Load,
  work: (producer: TransactionProducer) => Promise<void>
): Promise<void> {
  await using producer = new TransactionProducer({
    namesrvAddr: nameServer,
    producerGroup: 'waiting',
    transactionListener: { checkLocalTransaction: message => outcome(message.body.toString()) },
    topics: [TOPIC],
    retryTimesWhenSendFailed: 0
  })
  await producer.start()
  await producer.send({ topic: TOPIC, body: 'creates the topic' })
  await using _ = await TextConsumer.start(nameServer, TOPIC, {
    listener: messages => load.consume(messages),
    persistConsumerOffsetInterval: 100
  })
  await work(producer)
}

describe('the server killed by kill -9 while messages wait', () => {
  it(`delivers each of them, twice only those of a level, and none that was rolled back (seed ${SEED})`, async () => {
    using directory = new TemporaryDirectory()
    const options = { storeDirectory: directory.path, properties: PROPERTIES }
    const chance = chances(SEED)
    const load = new Load(chance)
    for (let round = 0; round < ROUNDS; round++) {
      await using server = await NativeServer.start(options)
      await withClients(server, load, async producer => {
        const sending = load.send(producer)
        const enough = load.consumed.size + Math.floor(chance() * SENT * 0.5)
        await until('enough is delivered', () => load.consumed.size >= enough, { everyMs: 1 })
        await server.process.kill()
        await sending
      })
    }
    await using server = await NativeServer.start(options)
    await withClients(server, load, async producer => {
      await until('all that was acknowledged is delivered', () => load.missing.length === 0)
      // Behind these nothing waits.
      await load.send(producer)
      await until('what was sent last is delivered', () => load.missing.length === 0)
    })
    assert.deepEqual([...load.consumed.keys()].filter(isRolledBack), [])
    const twice = [...load.consumed].filter(
      ([text, places]) => places.size > 1 && !/^(level|retried|creates)/.test(text)
    )
    assert.deepEqual(twice, [])
  })
})
