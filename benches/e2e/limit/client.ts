/** The load of server.ts, with the requests "prepare" and "saturate" of load-client.ts. Arguments: PORT. */
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { type RowRequest, bytesOfMessage } from '../real/messages.js'
import type { Saturation } from '../real/saturate.js'
import { serveRequests } from '../serve-requests.js'

type Request = ({ readonly op: 'prepare' } & RowRequest) | { readonly op: 'saturate'; readonly seconds: number }

/** Sends one more message for each that is acknowledged in full. */
async function saturate(request: RowRequest, seconds: number): Promise<Saturation> {
  const messageBytes = bytesOfMessage(request)
  const messages = randomBytes(request.inFlight * messageBytes)
  const socket = connect({ host: '127.0.0.1', port: Number(process.argv[2]), noDelay: true })
  const start = performance.now()
  socket.write(messages)
  let sent = request.inFlight
  let ackedBytes = 0
  let unread: Buffer = Buffer.alloc(0)
  for await (const chunk of socket) {
    unread = Buffer.concat([unread, chunk])
    for (; unread.length >= 4; unread = unread.subarray(4)) ackedBytes += unread.readUInt32BE()
    const acked = Math.floor(ackedBytes / messageBytes)
    const elapsed = (performance.now() - start) / 1_000
    if (elapsed < seconds) {
      const room = request.inFlight - (sent - acked)
      socket.write(messages.subarray(0, room * messageBytes))
      sent += room
    } else if (acked === sent) {
      return { acked, failed: 0, seconds: elapsed }
    }
  }
  throw new Error('the server closed the connection')
}

let prepared: RowRequest | undefined

void serveRequests(async (request: Request) => {
  if (request.op === 'saturate') return saturate(prepared!, request.seconds)
  prepared = request
  return null
})
