import { serveRequests } from '../serve-requests.js'
import type { RowRequest } from './messages.js'
import { type Sender, saturate } from './saturate.js'

type Request = ({ readonly op: 'prepare' } & RowRequest) | { readonly op: 'saturate'; readonly seconds: number }

/** The whole life of a load process that has only the requests "prepare" and "saturate" of load-client.ts. */
export async function serveSender(startSender: (request: RowRequest) => Promise<Sender>): Promise<void> {
  let sender: Sender | undefined
  await serveRequests(async (request: Request) => {
    if (request.op === 'prepare') sender = await startSender(request)
    return request.op === 'saturate' ? saturate(sender!, request.seconds) : null
  })
  process.exit(0)
}
