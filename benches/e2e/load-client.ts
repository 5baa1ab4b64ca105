/**
 * Our client as a load; JavaLoad.java is the same for Apache's. One JSON request a line on stdin, {"id": n, "op":
 * one of `Request`, ...}, one JSON answer a line on stdout. Requests run one after another; a failure ends
 * the program, as the end of stdin does. Arguments: NAME_SERVER TOPIC BODY_BYTES [ACCESS_KEY SECRET_KEY].
 */
import { type Connection, connectionOf } from './connection.js'
import type { ArrivalRequest, DrainRequest, FollowRequest } from './load.js'
import { arrivals, drain, follow } from './load-consumer.js'
import { LoadProducer } from './load-producer.js'
import type { SendMeasure } from './measures.js'
import type { RowRequest } from './real/messages.js'
import { startSender } from './real/producer.js'
import { type Sender, saturate } from './real/saturate.js'
import { serveRequests } from './serve-requests.js'

type Request =
  | ({ readonly op: 'send'; readonly seconds: number } & Omit<SendMeasure, 'name'>)
  | { readonly op: 'fill'; readonly topic: string; readonly count: number }
  | ({ readonly op: 'drain' } & DrainRequest)
  | ({ readonly op: 'arrivals' } & ArrivalRequest)
  | ({ readonly op: 'prepare' } & RowRequest)
  | { readonly op: 'saturate'; readonly seconds: number }
  | ({ readonly op: 'follow' } & FollowRequest)
  | { readonly op: 'followed' }

let prepared: Sender | undefined
let followed = 0

async function perform(request: Request, producer: LoadProducer, connection: Connection): Promise<unknown> {
  const nameServer = connection.namesrvAddr
  switch (request.op) {
    case 'send':
      return producer.send(request, request.seconds)
    case 'fill':
      return producer.fill(request.topic, request.count)
    case 'drain':
      return drain(nameServer, request)
    case 'arrivals':
      return arrivals(nameServer, request)
    case 'prepare':
      prepared = await startSender(connection, request)
      return null
    case 'saturate':
      return saturate(prepared!, request.seconds)
    case 'follow':
      return follow(connection, request, count => (followed += count))
    case 'followed':
      return followed
  }
}

async function main(): Promise<void> {
  const [nameServer = '', topic = '', bodyBytes = '', accessKey, secretKey = ''] = process.argv.slice(2)
  const connection = connectionOf(nameServer, accessKey === undefined ? undefined : { accessKey, secretKey })
  const producer = new LoadProducer(connection, topic, Number(bodyBytes))
  await producer.start()
  await serveRequests((request: Request) => perform(request, producer, connection))
  await producer.shutdown()
  process.exit(0) // the clients of "prepare" and "follow" are still running
}

void main()
