/** Apache's Java client in a process of its own; see PeerClient.java for what it can do. */
import type {
  Client,
  GroupMember,
  JoinRequest,
  ProduceRequest,
  SentRow,
  SerializeType
} from '../../support/clients/client.js'
import { MemberProcess } from '../../support/clients/member-process.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { peerClassPath, QUICK_JVM_FLAGS } from './java-peer.js'

/** A query by key. */
export interface FindRequest {
  readonly nameServer: string
  readonly cluster: string
  readonly topic: string
  readonly key: string
  readonly type: 'K' | 'T' | 'U'
}

/** Which group to join, and how its consumer behaves. */
export interface JavaJoinRequest extends JoinRequest {
  /** An SQL92 expression instead of tags. */
  readonly sql?: string
  /** How often the listener fails on each message; each time is a row of its own. */
  readonly failures?: number
  readonly maxReconsumeTimes?: number
  /** Lets the broker assign its queues, and so decide whether it pulls or pops. */
  readonly assigned?: boolean
}

/** What mqadmin asks of the clients of a group. */
export interface ClientQuestion {
  readonly nameServer: string
  readonly topic: string
  readonly group: string
  readonly clientId?: string | undefined
  /** For `consumeMessageDirectly`. */
  readonly msgId?: string | undefined
  /** For `resetOffsetByTime`. */
  readonly timestamp?: number
}

/** What Apache's client got for a request. */
export interface JavaReply {
  readonly body: string
  readonly topic: string
  readonly properties: Readonly<Record<string, string>>
}

/** A group of transaction producers, and what it sends to. */
export interface TransactionGroup {
  readonly group: string
  readonly topic: string
}

/** A member of such a group. */
export interface JavaTransactions {
  /** Sends a half message that is left to a check; its transaction id. */
  send(body: string): Promise<string>
  /** Ends it; the ids of the transactions that it was asked for. */
  leave(): Promise<string[]>
}

export interface SteadyReport {
  readonly acknowledged: number
  readonly failures: string[]
  /** Between two acknowledgements. */
  readonly longestPauseMs: number
}

const JVM_FLAGS = [
  ...QUICK_JVM_FLAGS,
  // Consumers look for new queues this often, not every 20 seconds.
  '-Drocketmq.client.rebalance.waitInterval=1000'
]

/** Drives one PeerClient process. */
export class JavaClient implements Client {
  readonly #home: TemporaryDirectory
  readonly #process: MemberProcess

  private constructor(classPath: string, serializeType: SerializeType, home: TemporaryDirectory) {
    this.#home = home
    const properties = [`-Duser.home=${home.path}`, `-Drocketmq.serialize.type=${serializeType}`]
    const words = [...JVM_FLAGS, ...properties, '-cp', classPath, 'PeerClient']
    // mqadmin writes files where it is started.
    this.#process = new MemberProcess('PeerClient', 'java', words, home.path)
  }

  /** Starts the process; requests may follow at once. */
  static async start(serializeType: SerializeType = 'JSON'): Promise<JavaClient> {
    return new JavaClient(await peerClassPath(), serializeType, new TemporaryDirectory())
  }

  produce(request: ProduceRequest): Promise<SentRow[]> {
    return this.#process.ask('produce', { from: 0, ...request })
  }

  /**
   * Starts a producer on default settings that sends every 10 ms, or gives the group's producer other name servers. The result
   * reports what has happened since its last call.
   */
  async sendSteadily(request: { nameServer: string; topic: string; group: string; ordered?: boolean }) {
    await this.#process.ask('sendSteadily', request)
    return () => this.#process.ask<SteadyReport>('sendSteadily', { group: request.group })
  }

  /** mqadmin updateTopic -b. */
  createTopic(request: {
    nameServer: string
    brokerAddress: string
    topic: string
    queues: number
    queueType?: string
  }): Promise<void> {
    return this.#process.ask('createTopic', request)
  }

  /** mqadmin deleteTopic -c: from the brokers of the cluster and from the name server. */
  deleteTopic(request: { nameServer: string; cluster: string; topic: string }): Promise<void> {
    return this.#process.ask('deleteTopic', request)
  }

  /** mqadmin cleanUnusedTopic, cleanExpiredCQ and deleteExpiredCommitLog; whether all of them succeeded. */
  clean(request: { nameServer: string; brokerAddress: string }): Promise<boolean> {
    return this.#process.ask('clean', request)
  }

  /** mqadmin queryMsgByKey, by key (K) or tag (T), and queryMsgByUniqueKey (U): the msgIds of what is found. */
  find(request: FindRequest): Promise<string[]> {
    return this.#process.ask('find', request)
  }

  /** `DefaultMQProducer#recallMessage`: the id of the message that is taken back. */
  recall(request: { nameServer: string; topic: string; group: string; recallHandle: string }): Promise<string> {
    return this.#process.ask('recall', request)
  }

  /** Runs a command of mqadmin; what it prints, traces of errors included. One runs at a time. */
  mqadmin(...command: string[]): Promise<string> {
    return this.#process.ask('mqadmin', { command })
  }

  /** What mqadmin asks of clients through a broker; `about` is one of the requests of ClientRequests.java. */
  askClient<T>(about: string, question: ClientQuestion): Promise<T> {
    return this.#process.ask('askClient', { ...question, about })
  }

  /** Apache's consumer and producer that answer every request of a topic with `re: ` and its body. */
  async startReplier(request: { nameServer: string; topic: string }): Promise<AsyncDisposable> {
    await this.#process.ask('startReplier', request)
    return {
      [Symbol.asyncDispose]: async () => {
        const failures = await this.#process.ask<string[]>('endReplier', request)
        if (failures.length > 0) throw new Error(`Apache's replier failed: ${failures.join('; ')}`)
      }
    }
  }

  /** Apache's `DefaultMQProducer#request`. */
  request(request: { nameServer: string; topic: string; body: string; timeoutMs: number }): Promise<JavaReply> {
    return this.#process.ask('request', request)
  }

  /** Apache's `TransactionMQProducer`, whose local transactions are UNKNOW and whose checks all give one state. */
  async joinTransactions(request: TransactionGroup & { nameServer: string; state: string }): Promise<JavaTransactions> {
    await this.#process.ask('joinTransactions', request)
    return {
      send: body => this.#process.ask('sendInTransaction', { ...request, body }),
      leave: () => this.#process.ask('leaveTransactions', request)
    }
  }

  join(request: JavaJoinRequest): Promise<GroupMember> {
    return this.#process.join(request)
  }

  /** Kills it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process[Symbol.asyncDispose]()
    this.#home[Symbol.dispose]()
  }
}
