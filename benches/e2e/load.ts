/** The load clients as the driver sees them. */
import { join } from 'node:path'
import { ApacheProxy } from '../../__test__/interop/helpers/apache-proxy.js'
import { peerClassPath } from '../../__test__/interop/helpers/java-peer.js'
import { LineProcess } from '../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { repositoryRoot } from '../../__test__/support/repository.js'
import type { ReceiveRequest, Received } from './drain/ways.js'
import { nodejsClient } from './nodejs-client.js'
import type { SendMeasure } from './measures.js'
import type { RowRequest } from './real/messages.js'
import type { Saturation } from './real/saturate.js'

/** A client: ours, Apache's in Java, or Apache's for Node.js. */
export type Client = 'ours' | 'apache' | 'nodejs'

/** The outcome of one measured send. */
export interface SendOutcome {
  readonly acked: number
  readonly failed: number
  readonly seconds: number
  /** CPU of the main thread in user and kernel mode; of our client only. */
  readonly mainThreadSeconds?: number
  /** Latency percentiles in microseconds; only with one in flight. */
  readonly p50Us?: number
  readonly p99Us?: number
  readonly p999Us?: number
}

/** What is drained, and how. */
export interface DrainRequest {
  readonly topic: string
  /** One that nobody used before. */
  readonly group: string
  readonly count: number
  /** Most messages that the listener gets at once. */
  readonly batch: number
  readonly orderly: boolean
}

/** Which messages are timed one by one. */
export interface ArrivalRequest {
  /** It has a message already. */
  readonly topic: string
  /** One that nobody used before. */
  readonly group: string
  readonly count: number
  /** The rest before each. */
  readonly everyMs: number
}

/** How long messages take to the listener. */
export interface ArrivalOutcome {
  /** From the consumer's start to its first message. */
  readonly startMs: number
  /** From the send to the listener. */
  readonly p50Ms: number
  readonly p99Ms: number
}

/** The outcome of one drain of a backlog. */
export interface DrainOutcome {
  readonly messages: number
  /** From the first message to the last. */
  readonly seconds: number
}

/** A consumer that stays. */
export interface FollowRequest {
  readonly topic: string
  readonly group: string
  /** Whether its handler parses the JSON of each body. */
  readonly parses: boolean
}

/** A load client in a process of its own, connected to one name server for as long as it lives. */
export class Load implements AsyncDisposable {
  private constructor(
    private readonly process: LineProcess,
    private readonly home?: TemporaryDirectory,
    private readonly proxy?: ApacheProxy
  ) {}

  /** Starts a load client. @param keys access key and secret key: it signs its sends and uses TLS */
  static start(
    client: Client,
    nameServer: string,
    topic: string,
    bodyBytes: number,
    keys: string[] = []
  ): Promise<Load> {
    const starts = { ours: Load.ours, apache: Load.apache, nodejs: Load.nodejs }
    return starts[client](nameServer, topic, bodyBytes, keys)
  }

  /** Our client: load-client.ts. */
  private static async ours(nameServer: string, topic: string, bodyBytes: number, keys: string[]): Promise<Load> {
    const program = join(__dirname, 'load-client.js')
    return new Load(
      new LineProcess('our load client', process.execPath, [program, nameServer, topic, String(bodyBytes), ...keys])
    )
  }

  /** The client of a built checkout: real/checkout-load-client.ts. It has only `prepare` and `saturate`. */
  static checkout(root: string, nameServer: string): Load {
    const program = join(__dirname, 'real', 'checkout-load-client.js')
    return new Load(new LineProcess(`the client of ${root}`, process.execPath, [program, root, nameServer]))
  }

  /** Apache's client: JavaLoad.java. */
  private static async apache(nameServer: string, topic: string, bodyBytes: number, keys: string[]): Promise<Load> {
    const home = new TemporaryDirectory()
    const classPath = await peerClassPath(join(repositoryRoot(), 'benches', 'e2e', 'java'))
    const java = [
      `-Duser.home=${home.path}`,
      '-cp',
      classPath,
      'JavaLoad',
      nameServer,
      topic,
      String(bodyBytes),
      ...keys
    ]
    return new Load(new LineProcess("Apache's load client", 'java', java), home)
  }

  /** Apache's client for Node.js: nodejs-load-client.ts. It only sends. */
  private static async nodejs(nameServer: string, topic: string, bodyBytes: number): Promise<Load> {
    const packageDirectory = await nodejsClient()
    const proxy = await ApacheProxy.start({ nameServerAddress: nameServer, benchmark: true })
    return new Load(Load.grpc(packageDirectory, proxy.grpcAddress, topic, bodyBytes).process, undefined, proxy)
  }

  /** The same client for a gRPC server that runs already. */
  static grpc(packageDirectory: string, endpoints: string, topic: string, bodyBytes: number): Load {
    const load = [join(__dirname, 'nodejs-load-client.js'), packageDirectory, endpoints, topic, String(bodyBytes)]
    return new Load(new LineProcess("Apache's load client for Node.js", process.execPath, load))
  }

  /** NATS's client: node-clients/nats-load-client.ts. It has only `prepare` and `saturate`. */
  static nats(packageDirectory: string, server: string): Load {
    const program = join(__dirname, 'node-clients', 'nats-load-client.js')
    return new Load(new LineProcess("NATS's load client", process.execPath, [program, packageDirectory, server]))
  }

  /** Kafka's client: real/kafka-load-client.ts. It has only `prepare` and `saturate`. */
  static kafka(packageDirectory: string, broker: string): Load {
    const program = join(__dirname, 'real', 'kafka-load-client.js')
    return new Load(new LineProcess("Kafka's load client", process.execPath, [program, packageDirectory, broker]))
  }

  /** Kafka's own client: kafka/KafkaLoad.java. @param access the file of the CA, user and password */
  static kafkaJava(classPath: string, brokers: string, access: string[] = []): Load {
    return new Load(new LineProcess("Kafka's Java client", 'java', ['-cp', classPath, 'KafkaLoad', brokers, ...access]))
  }

  /** `node-rdkafka`: production/librdkafka-load-client.ts. @param access the file of the CA, user and password */
  static librdkafka(packageDirectory: string, brokers: string, access: string[] = []): Load {
    const program = join(__dirname, 'production', 'librdkafka-load-client.js')
    return new Load(new LineProcess('node-rdkafka', process.execPath, [program, packageDirectory, brokers, ...access]))
  }

  /** The client of the limit: limit/client.ts. It has only `prepare` and `saturate`. */
  static limit(port: number): Load {
    const program = join(__dirname, 'limit', 'client.js')
    return new Load(new LineProcess('the client of the limit', process.execPath, [program, String(port)]))
  }

  /** The ids of its processes: the client, and the proxy if there is one. */
  get pids(): number[] {
    return this.proxy === undefined ? [this.process.pid] : [this.process.pid, this.proxy.process.pid]
  }

  /** Sends for so many seconds. */
  send({ inFlight, style, grouping }: SendMeasure, seconds: number): Promise<SendOutcome> {
    return this.process.ask('send', { inFlight, style, grouping, seconds })
  }

  /** Leaves `count` messages on a topic. */
  fill(topic: string, count: number): Promise<void> {
    return this.process.ask('fill', { topic, count })
  }

  /** Reads messages of a topic as a new group, by default with a listener of 32. */
  drain(request: Omit<DrainRequest, 'batch' | 'orderly'> & Partial<DrainRequest>): Promise<DrainOutcome> {
    return this.process.ask('drain', { batch: 32, orderly: false, ...request })
  }

  /** Takes a turn at reading a backlog in one of the usual ways; of Apache's Java client only. */
  receive(request: ReceiveRequest): Promise<Received> {
    return this.process.ask('receive', request)
  }

  /** Stops the consumer of {@link receive}. */
  stopReceiving(): Promise<void> {
    return this.process.ask('stopReceiving')
  }

  /** Times messages from their send to the listener. */
  arrivals(request: ArrivalRequest): Promise<ArrivalOutcome> {
    return this.process.ask('arrivals', request)
  }

  /** Starts a producer for a row of real messages. */
  prepare(request: RowRequest): Promise<void> {
    return this.process.ask('prepare', request)
  }

  /** Sends the prepared row for so many seconds. */
  saturate(seconds: number): Promise<Saturation> {
    return this.process.ask('saturate', { seconds })
  }

  /** Creates a topic, and lets a user send to it and read it; of Kafka's Java client only. */
  setUp(names: { topic: string; group: string; user: string }): Promise<void> {
    return this.process.ask('setUp', names)
  }

  /** Starts a consumer that stays. */
  follow(request: FollowRequest): Promise<void> {
    return this.process.ask('follow', request)
  }

  /** How many messages that consumer has received. */
  followed(): Promise<number> {
    return this.process.ask('followed')
  }

  /** Kills it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.process[Symbol.asyncDispose]()
    this.home?.[Symbol.dispose]()
    await this.proxy?.[Symbol.asyncDispose]()
  }
}
