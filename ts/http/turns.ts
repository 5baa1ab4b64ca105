/**
 * Serves the pipelined requests of a connection one after another. Node.js would start them all at once, and stops
 * reading only when responses pile up, which is too late for those that take time.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** A connection is read until so many of its requests wait. While it is not read, its close goes unnoticed. */
const READ_AHEAD = 4
/** For all connections together. Node.js parses all that one read returns, which can be 3,600 requests. */
const MAX_WAITING = 10_000

/** The requests that wait for their turn at one HTTP server. */
export class Turns {
  /** Only the connections on which requests wait, with their number. */
  readonly #waiting = new Map<Socket, number>()
  readonly #watched = new WeakSet<Socket>()
  #total = 0

  /** A listener that calls `serve` once the connection's earlier responses are written. */
  of(serve: RequestListener): RequestListener {
    return (request, response) => {
      // Node.js gives the socket to one response at a time.
      if (response.socket === null) this.#wait(request, response, serve)
      else serve(request, response)
    }
  }

  #wait(request: IncomingMessage, response: ServerResponse, serve: RequestListener): void {
    const { socket } = request
    this.#watch(socket)
    this.#count(socket, 1)
    if (this.#isFull(socket)) {
      // Only the end of this very connection stops the parser in the middle of a read.
      if (this.#total > MAX_WAITING) return void socket.destroy()
      socket.pause()
    }
    const begin = (): void => {
      // A request whose response cannot be written must have no effect.
      if (!socket.writable) return
      const wasFull = this.#isFull(socket)
      this.#count(socket, -1)
      if (wasFull && !this.#isFull(socket)) socket.resume()
      serve(request, response)
    }
    // In the next round of the event loop, so that other connections are served in between.
    response.once('socket', () => setImmediate(begin))
  }

  #watch(socket: Socket): void {
    if (this.#watched.has(socket)) return
    this.#watched.add(socket)
    // Node.js resumes it at the end of each request, and whenever a body is read.
    socket.on('resume', () => this.#isFull(socket) && socket.pause())
    socket.once('close', () => this.#count(socket, -this.#waitingOn(socket)))
  }

  #isFull(socket: Socket): boolean {
    return this.#waitingOn(socket) >= READ_AHEAD
  }

  #waitingOn(socket: Socket): number {
    return this.#waiting.get(socket) ?? 0
  }

  #count(socket: Socket, change: number): void {
    const count = this.#waitingOn(socket) + change
    if (count === 0) this.#waiting.delete(socket)
    else this.#waiting.set(socket, count)
    this.#total += change
  }
}
