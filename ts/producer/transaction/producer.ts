import { warnOfMistake } from '../../diagnostics.js'
import { ConfigError, InvalidArgumentError, RouteError, SendError, shortened, toError } from '../../errors.js'
import { readOptions } from '../../options.js'
import { abortable } from '../../abort-listeners.js'
import type { EndTransactionHeader } from '../../client/broker-api.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import type { Promised } from '../../client/promised.js'
import { withoutNamespace } from '../../client/namespace.js'
import { halfMessageOf } from '../../client/transaction-check.js'
import type { Message } from '../../message/message.js'
import { withProperties } from '../../message/message.js'
import { commitLogOffsetOf } from '../../message/message-id.js'
import type { MessageBody } from '../../message/serializer.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import type { AnyTopic, TopicDefinition } from '../../message/typed-topic.js'
import { registerWithAllMasters } from './registration.js'
import { registerWithBrokers } from '../send/register-with-brokers.js'
import type { ProducerOptions } from '../options.js'
import type { EndTransactionHook } from '../hooks.js'
import type { ProducerContext } from '../send/context.js'
import { Producer } from '../producer.js'
import type { OneMessage, Sendable } from '../send/sendable.js'
import { toMessage } from '../send/sendable.js'
import type { CheckLimits, PendingCheck } from './checks.js'
import { TransactionChecks } from './checks.js'
import { OrderedCommits } from './ordered-commits.js'
import type { TransactionProducerConfig, TransactionProducerOptions } from './options.js'
import { TRANSACTION_OPTIONS, TRANSACTION_PRODUCER_OPTIONS } from './options.js'
import type {
  ExecuteLocalTransaction,
  LocalTransactionOutcome,
  TransactionArgument,
  TransactionListener,
  TransactionSendResult
} from './types.js'
import { LocalTransactionState, commitOrRollback } from './types.js'
import type { SendResult } from '../../client/send/model/result.js'
import { SendStatus } from '../../client/send/model/result.js'
import { IdleMap } from '../../client/idle-map.js'

const STATES: ReadonlySet<unknown> = new Set(Object.values(LocalTransactionState))
const UNKNOW = { state: LocalTransactionState.UNKNOW, error: undefined } as const
const NO_RESULT = { ...UNKNOW }

/** The options, with names or definitions as `topics`. */
type Given<Body, Result = LocalTransactionOutcome | Promise<LocalTransactionOutcome>> = TransactionProducerOptions<
  Body,
  Result,
  string | TopicDefinition
>

/** How a local transaction, or its check, ended. */
interface Ended {
  readonly state: LocalTransactionState
  readonly error: Error | undefined
}

/**
 * Sends messages that are delivered only if a local transaction commits (`client/producer/TransactionMQProducer.java`). The
 * broker stores a hidden half message, the local transaction runs, and its outcome commits or rolls back the message. If the
 * broker gets no outcome, for example after a crash, it checks with any live producer of the group.
 *
 * ```ts
 * const producer = new TransactionProducer({
 *   namesrvAddr: '127.0.0.1:9876',
 *   producerGroup: 'orders',
 *   transactionListener: {
 *     // `hasCommitted` has to wait for a transaction that is still open.
 *     checkLocalTransaction: async ({ transactionId }) =>
 *       (await hasCommitted(transactionId)) ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE'
 *   }
 * })
 * await producer.start()
 * await producer.sendMessageInTransaction({ topic: 'Orders', body: 'paid', keys: '1' }, async message => {
 *   await pay(message.keys, message.transactionId) // stores the id in the same database transaction
 *   return 'COMMIT_MESSAGE'
 * })
 * ```
 */
export class TransactionProducer<Body = MessageBody> extends Producer<Body> {
  readonly #config: TransactionProducerConfig
  readonly #listener: TransactionListener
  readonly #checkLimits: CheckLimits
  readonly #running = new Set<Promise<unknown>>()
  readonly #commits = new OrderedCommits()
  readonly #announced = new IdleMap<true>()
  #hasWarnedOfNoResult = false
  #context: ProducerContext | undefined
  #checks: TransactionChecks | undefined

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid, or the listener is missing
   */
  constructor(options: Given<Body, Promised<LocalTransactionOutcome>>, registry?: ClientRegistry)
  constructor(options: Given<Body>, registry?: ClientRegistry)
  constructor(options: Given<Body>, registry: ClientRegistry = clientRegistry) {
    super(withoutTransactionOptions(options), registry)
    this.#config = readConfig(options)
    const { transactionListener, checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax } = this.#config
    if (transactionListener === undefined) throw new ConfigError('option transactionListener is missing')
    if (checkThreadPoolMaxSize < checkThreadPoolMinSize) {
      throw new ConfigError(
        `option checkThreadPoolMaxSize (${checkThreadPoolMaxSize}) must not be below checkThreadPoolMinSize (${checkThreadPoolMinSize})`
      )
    }
    this.#listener = transactionListener
    const queueLimit = options.checkRequestHoldMax === undefined ? 'memory' : 'count'
    this.#checkLimits = { checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax, queueLimit }
  }

  override get options(): TransactionProducerConfig {
    return this.#config
  }

  /**
   * Stores a half message, runs the local transaction, and sends its outcome to the broker. The local transaction does
   * not run if a message with the same `deduplicationId` is committed already: the result then has `duplicate: true`
   * and the state `COMMIT_MESSAGE`.
   *
   * @param message must not be delayed; the local transaction gets a copy with its `transactionId`
   * @param execute the local transaction. @default the listener's `executeLocalTransaction`
   * @param arg passed to the local transaction; must not be a function
   * @throws NotSupportedError if the broker does not support transactions
   * @throws SendError, or any other error of `send()`, if the half message was not stored, flushed or replicated as
   *   configured; the local transaction has not run
   * @throws the error of the local transaction. It may have committed all the same, so the broker's check decides
   *   whether the message is delivered
   */
  sendMessageInTransaction<A, Topic extends AnyTopic = AnyTopic>(
    message: OneMessage<Body, Topic>,
    execute: ExecuteLocalTransaction<A, Promised<LocalTransactionOutcome>>,
    arg: A
  ): Promise<TransactionSendResult>
  sendMessageInTransaction<A, Topic extends AnyTopic = AnyTopic>(
    message: OneMessage<Body, Topic>,
    execute: ExecuteLocalTransaction<A>,
    arg: A
  ): Promise<TransactionSendResult>
  sendMessageInTransaction<Topic extends AnyTopic = AnyTopic>(
    message: OneMessage<Body, Topic>,
    execute: ExecuteLocalTransaction<undefined, Promised<LocalTransactionOutcome>>
  ): Promise<TransactionSendResult>
  sendMessageInTransaction<Topic extends AnyTopic = AnyTopic>(
    message: OneMessage<Body, Topic>,
    execute: ExecuteLocalTransaction<undefined>
  ): Promise<TransactionSendResult>
  sendMessageInTransaction<Topic extends AnyTopic = AnyTopic>(
    message: OneMessage<Body, Topic>,
    arg?: TransactionArgument
  ): Promise<TransactionSendResult>
  sendMessageInTransaction(message: Sendable<Body>, first?: unknown, arg?: unknown): Promise<TransactionSendResult> {
    const transaction =
      typeof first === 'function'
        ? this.#transact(message, first as ExecuteLocalTransaction, arg)
        : this.#transact(message, this.#listener.executeLocalTransaction?.bind(this.#listener), first)
    const ended: Promise<unknown> = transaction.then(
      () => this.#running.delete(ended),
      () => this.#running.delete(ended)
    )
    this.#running.add(ended)
    return transaction
  }

  /** Adds a hook that is called when a transaction ends; see {@link EndTransactionHook}. */
  registerEndTransactionHook(hook: EndTransactionHook): void {
    this.hooks.addEndTransactionHook(hook)
  }

  protected override onStart(context: ProducerContext): void {
    const { instance, config } = context
    this.#context = context
    const { report } = instance
    this.#checks = new TransactionChecks(this.#checkLimits, pending => this.#check(context, pending), report)
    instance.transactionChecks.set(config.producerGroup, check => this.#checks!.add(check))
  }

  protected override onRunning(context: ProducerContext): Promise<void> {
    return registerWithAllMasters(context, this.#config.topics.length > 0)
  }

  /** Transactions in progress must send their outcome before the connections close. */
  protected override async onEnd(
    { instance, config }: ProducerContext,
    signal: AbortSignal | undefined
  ): Promise<void> {
    instance.transactionChecks.delete(config.producerGroup)
    const ended = Promise.all([this.#checks!.end(signal), ...this.#running])
    // Aborted or not, the rest of the shutdown is the same.
    await abortable('waiting for local transactions', ended, signal).catch(() => undefined)
  }

  async #transact(
    given: Sendable<Body>,
    execute: ExecuteLocalTransaction | undefined,
    arg: unknown
  ): Promise<TransactionSendResult> {
    if (execute === undefined) {
      throw new InvalidArgumentError(
        'there is no local transaction: pass a function, or set transactionListener.executeLocalTransaction'
      )
    }
    const message = toMessage(given, this.#config.serializer)
    if (message.delayed) throw new InvalidArgumentError('transactional messages cannot be delayed')
    const half = withProperties(message, {
      [MessageConst.TRANSACTION_PREPARED]: 'true',
      // The wire name, including the namespace.
      [MessageConst.PRODUCER_GROUP]: super.options.producerGroup
    })
    const sent = await this.send(half)
    if (sent.duplicate === true) return resultOf(sent, LocalTransactionState.COMMIT_MESSAGE)
    const context = this.#context!
    this.#announce(context, half.topic)
    half.transactionId = sent.msgId
    const { state, error } = await this.#execute(half, sent, execute, arg)
    try {
      const committing = this.#endTransaction(context, half, sent, state, error)
      if (committing !== undefined) await committing
    } catch (failure) {
      context.instance.report(toError(failure), `ending the transaction ${sent.transactionId} with ${state}`)
    }
    if (error !== undefined) throw error
    if (sent.sendStatus !== SendStatus.SEND_OK) throw notStoredSafely(half.topic, sent)
    return resultOf(sent, state)
  }

  async #execute(
    half: Message,
    { sendStatus, transactionId }: SendResult,
    execute: ExecuteLocalTransaction,
    arg: unknown
  ): Promise<Ended> {
    if (sendStatus !== SendStatus.SEND_OK) return { state: LocalTransactionState.ROLLBACK_MESSAGE, error: undefined }
    const ended = await outcomeOf('the local transaction', () => {
      if (transactionId !== '') half.putUserProperty('__transactionId__', transactionId)
      return execute(half, arg)
    })
    if (ended === NO_RESULT) this.#warnOfNoResult(half.topic)
    return ended
  }

  /** A forgotten `return` would otherwise show only as messages that arrive late. */
  #warnOfNoResult(topic: string): void {
    if (this.#hasWarnedOfNoResult) return
    this.#hasWarnedOfNoResult = true
    const warning =
      `a local transaction for topic ${topic} has returned nothing, so its message waits for the broker's check: ` +
      "return 'COMMIT_MESSAGE' or 'ROLLBACK_MESSAGE', or 'UNKNOWN' if that is what you mean"
    warnOfMistake(this.#config.logger, { topic }, warning)
  }

  /** `impl/producer/DefaultMQProducerImpl.java#endTransaction`. Returns a promise if the commit has a response. */
  #endTransaction(
    context: ProducerContext,
    half: Message,
    sent: SendResult,
    state: LocalTransactionState,
    error: Error | undefined
  ): Promise<void> | undefined {
    const { instance, config, table } = context
    const brokerName = table.brokerNameOf(sent.messageQueue)
    const address = instance.routes.masterAddress(brokerName)
    if (address === undefined)
      throw new RouteError(`the broker ${brokerName} is no longer in the route; it will check the transaction later`)
    const header: EndTransactionHeader = {
      topic: table.wireTopic(half.topic),
      producerGroup: config.producerGroup,
      tranStateTableOffset: sent.queueOffset.high === 0 ? sent.queueOffset.low >>> 0 : sent.queueOffset,
      commitLogOffset: commitLogOffsetOf(sent.offsetMsgId),
      commitOrRollback: commitOrRollback(state),
      fromTransactionCheck: false,
      msgId: sent.msgId,
      transactionId: sent.transactionId,
      bname: brokerName
    }
    const remark = error === undefined ? undefined : `executeLocalTransactionBranch exception: ${String(error)}`
    runEndHooks(context, address, header, half, state)
    const key = state === LocalTransactionState.COMMIT_MESSAGE ? half.orderingKey : undefined
    if (key !== undefined && this.#commits.isNeededAt(instance, address)) {
      return this.#commits.commit(instance, address, key, header, config.sendMsgTimeout)
    }
    instance.brokerApi.endTransaction(address, header, remark)
    return undefined
  }

  /**
   * `impl/producer/DefaultMQProducerImpl.java#checkTransactionState`. Java echoes the topic in the check, which is the
   * half-message topic, so a broker with authorization ignores the outcome unless the client may send to that topic.
   * This sends the message's own topic, as it does without a check.
   */
  async #check(context: ProducerContext, pending: PendingCheck): Promise<void> {
    const { instance, config } = context
    const half = halfMessageOf(pending.latest)
    const { namespace } = config
    const { storedTopic } = half
    const message = namespace === undefined ? half : half.withTopic(withoutNamespace(namespace, storedTopic))
    const { state, error } = await outcomeOf('checkLocalTransaction', () =>
      this.#listener.checkLocalTransaction(message)
    )
    // No response is sent, because a broker with a `transactionCheckMax` counts each "unknown".
    if (error !== undefined) return instance.report(error, `checkLocalTransaction of ${message.msgId}`)
    // Another call has overtaken this one, and Apache's broker would deliver the message once for each commit.
    if (pending.isEnded) return
    pending.isEnded = state !== LocalTransactionState.UNKNOW
    // Apache's broker ends only the copy that the response names. It would check a newer one again, and deliver twice.
    const { address, tranStateTableOffset, commitLogOffset, transactionId, bname } = pending.latest
    const header: EndTransactionHeader = {
      topic: storedTopic,
      producerGroup: config.producerGroup,
      tranStateTableOffset,
      commitLogOffset,
      commitOrRollback: commitOrRollback(state),
      fromTransactionCheck: true,
      msgId: message.msgId,
      transactionId,
      bname
    }
    runEndHooks(context, address, header, message, state)
    instance.brokerApi.endTransaction(address, header, undefined)
  }

  /** Registers with the topic's brokers now, so that they can send checks before the next regular heartbeat. */
  #announce(context: ProducerContext, topic: string): void {
    if (this.#announced.get(topic)) return
    this.#announced.set(topic, true)
    registerWithBrokers(context, topic).catch((error: unknown) =>
      context.instance.report(toError(error), 'a heartbeat')
    )
  }
}

/** The send's result gets the further fields, because a copy by spread costs a tenth of a transaction. */
function resultOf(sent: SendResult, state: LocalTransactionState): TransactionSendResult {
  return Object.assign(sent, { localTransactionState: state, localTransactionError: undefined })
}

function notStoredSafely(topic: string, { sendStatus, messageQueue }: SendResult): SendError {
  const text =
    `broker ${messageQueue.brokerName} has not stored the half message for topic ${topic} safely (${sendStatus}), so ` +
    "it is rolled back and the local transaction has not run; check the broker's disk and replicas, and try again"
  return new SendError(text, topic, [])
}

/** `impl/producer/DefaultMQProducerImpl.java#doExecuteEndTransactionHook`. */
function runEndHooks(
  { hooks, instance, config }: ProducerContext,
  brokerAddr: string,
  { msgId, fromTransactionCheck }: EndTransactionHeader,
  message: Message | MessageExt,
  transactionState: LocalTransactionState
): void {
  if (!hooks.anyEndTransaction) return
  const { producerGroup } = config
  const { transactionId } = message
  hooks.endTransaction(
    { producerGroup, message, brokerAddr, msgId, transactionId, transactionState, fromTransactionCheck },
    instance.report
  )
}

/** The result of the application's function. An exception or an invalid state counts as `UNKNOW`. */
async function outcomeOf(
  what: string,
  ask: () => LocalTransactionOutcome | Promise<LocalTransactionOutcome>
): Promise<Ended> {
  try {
    const state = await ask()
    if (state === undefined) return NO_RESULT
    if (state === null || state === 'UNKNOWN') return UNKNOW
    if (STATES.has(state)) return { state, error: undefined }
    throw new InvalidArgumentError(`${what} must return a LocalTransactionState, not ${shortened(String(state))}`)
  } catch (error) {
    return { state: LocalTransactionState.UNKNOW, error: toError(error) }
  }
}

function readConfig<Body>(options: Given<Body>): TransactionProducerConfig {
  return readOptions('TransactionProducer', TRANSACTION_PRODUCER_OPTIONS, options)
}

/** Validates all options first, so that errors name this class, then returns those of a plain producer. */
function withoutTransactionOptions<Body>(options: Given<Body>): ProducerOptions<Body> {
  readConfig(options)
  const rest: Record<string, unknown> = { ...options }
  for (const key of Object.keys(TRANSACTION_OPTIONS)) delete rest[key]
  return rest as ProducerOptions<Body>
}
