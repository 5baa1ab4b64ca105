/** A worker thread with a server and its link, so that the link does not wait for the producer's thread. */
import { on } from 'node:events'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import type { LinkShape } from '../../__test__/support/network-link.js'
import { startBehindLink } from '../../__test__/support/servers/linked-server.js'

/** Posts the address for clients, and then the bytes that the link has carried, for each request but `stop`. */
async function serve(port: MessagePort): Promise<void> {
  await using server = await startBehindLink(workerData as LinkShape)
  port.postMessage(server.nameServerAddress)
  for await (const [request] of on(port, 'message')) {
    if (request === 'stop') return
    port.postMessage(server.link.up.carriedBytes)
  }
}

void serve(parentPort!)
