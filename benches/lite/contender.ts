/** A server with its client, as the benchmark of lite topics drives it. */
export interface Contender extends AsyncDisposable {
  readonly pid: number
  /** Sends to a name, or without one to an ordinary topic. */
  send(name: string | undefined, body: Buffer): Promise<unknown>
  /** The bodies of a name from its first message on, until the signal aborts. */
  read(name: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Kills the server with SIGKILL. Nothing is sent after this. */
  kill(): Promise<void>
  /** Starts the server on its directory again, with a new client. */
  restart(): Promise<void>
}
