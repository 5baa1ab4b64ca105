import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { type Server, createServer } from 'node:net'
import { ServerError } from '../errors.js'
import { PORT_STRIDE } from '../native.js'
import { LOOPBACK } from './relay.js'

/** Below the ephemeral range, so that neither an outgoing connection nor a listener on port 0 takes the port of a stopped server. */
export const PORT_RANGE = [12_000, 31_000] as const
/** Reservations exclude each other only if all processes divide the range into the same blocks. */
export const PORT_BLOCK = PORT_STRIDE
const MAX_ATTEMPTS = 10_000

/** Blocks of loopback ports. The first port of each is its lock, and the others are for the owner. */
export interface PortReservation {
  readonly first: number
  close(): void
}

/**
 * Reserves `count` free blocks in a row by listening on their locks. That does not keep the process alive.
 *
 * @throws ServerError if it finds none
 */
export async function reservePorts(count = 1): Promise<PortReservation> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const first = PORT_BLOCK * randomInt(PORT_RANGE[0] / PORT_BLOCK, PORT_RANGE[1] / PORT_BLOCK)
    const locks: Server[] = []
    const close = (): void => locks.forEach(lock => lock.close())
    try {
      // Take the lock first: probing a block that someone else has reserved could take the port of a starting server.
      for (let port = first; port < first + count * PORT_BLOCK; port++) {
        const server = createServer(socket => socket.destroy())
        await once(server.listen(port, LOOPBACK), 'listening')
        if (port % PORT_BLOCK === 0) locks.push(server.unref())
        else server.close()
      }
      return { first, close }
    } catch (error) {
      close()
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
  throw new ServerError(
    `found no ${count * PORT_BLOCK} free ports in a row between ${PORT_RANGE.join(' and ')}: shut down unused clusters`
  )
}
