import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { randomInt } from 'node:crypto'

// Below the ports that systems give to outgoing connections: one of those could take a port between its being found
// free here and its being bound by the server it is for.
const LOWEST_PORT = 12_000
const HIGHEST_PORT = 31_000
/** Ports are handed out in blocks, so that the neighbours of two servers' ports never overlap. */
const BLOCK = 8

async function tryListen(port: number, host: string): Promise<Server | undefined> {
  const server = createServer().listen(port, host)
  return once(server, 'listening').then(
    () => server,
    () => undefined
  )
}

/** Whether this process could listen on `port` of every address just now. */
async function isFree(port: number): Promise<boolean> {
  const server = await tryListen(port, '0.0.0.0')
  if (server === undefined) return false
  await once(server.close(), 'close')
  return true
}

/**
 * A port that is free, together with those at the given distances from it (at most 3): Apache's broker listens on listenPort,
 * on listenPort - 2 (the "VIP channel") and on haListenPort.
 *
 * A JVM binds its port seconds later. To keep test files that run in parallel from taking it, this process listens on the first
 * port of the block until it exits.
 */
export async function freePort(alsoAt: readonly number[] = []): Promise<number> {
  for (;;) {
    const first = BLOCK * randomInt(LOWEST_PORT / BLOCK, HIGHEST_PORT / BLOCK)
    const reservation = await tryListen(first, '127.0.0.1')
    if (reservation === undefined) continue
    reservation.unref()
    const port = first + BLOCK / 2
    const free = await Promise.all([0, ...alsoAt].map(distance => isFree(port + distance)))
    if (free.every(Boolean)) return port
  }
}
