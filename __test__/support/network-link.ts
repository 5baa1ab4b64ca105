/** The rate and the latency of a network link. `TcpProxy` sends the bytes of its connections over one. */
import { clearTimeout, setTimeout } from 'node:timers'

const BYTES_PER_MS_AT_1_MBIT = 125
const MIN_PACKET_BYTES = 1460
/** A sender's buffer lasts this long, so that a late timer does not leave the wire idle. */
const BUFFER_MS = 20

/** What is left out is as on loopback. */
export interface LinkShape {
  /** Mbit/s in each direction. */
  readonly mbits?: number
  /** Replaces `mbits` from the client to the server. */
  readonly upMbits?: number
  /** Replaces `mbits` from the server to the client. */
  readonly downMbits?: number
  readonly roundTripMs?: number
}

/** One connection's use of a wire. */
export interface Sender {
  readonly queuedBytes: number
  /** Its packets take their time on the wire, but do not count as carried. */
  readonly isSilent: boolean
  /** Removes up to `maxBytes` from the queue. */
  takePacket(maxBytes: number): Buffer
  onArrival(packet: Buffer): void
}

/** One direction of a link. Its senders take turns, packet by packet. */
export class Wire {
  /** The bytes that have reached the other end. */
  carriedBytes = 0
  #bytesPerMs = Infinity
  #latencyMs = 0
  /** When the last packet has been transmitted. */
  #freeAt = 0
  #timer: NodeJS.Timeout | undefined
  readonly #marks = new Set<{ readonly bytes: number; readonly onReached: () => void }>()
  readonly #senders = new Set<Sender>()
  readonly #inFlight: { readonly sender: Sender; readonly packet: Buffer; readonly arrivesAt: number }[] = []

  /** A sender that has queued more stops reading. */
  get bufferBytes(): number {
    return this.#bytesPerMs * BUFFER_MS
  }

  shape(mbits: number, latencyMs: number): void {
    this.#advance()
    this.#bytesPerMs = mbits * BYTES_PER_MS_AT_1_MBIT
    this.#latencyMs = latencyMs
  }

  /** Resolves when it has carried so many further bytes. */
  untilCarried(bytes: number): Promise<void> {
    return new Promise(onReached => this.#marks.add({ bytes: this.carriedBytes + bytes, onReached }))
  }

  /** Calls `enqueue`, which adds to the sender's queue, and transmits that in its turn. */
  send(sender: Sender, enqueue: () => void): void {
    // If the timer is late, only bytes that were already waiting may use the time that has passed.
    const now = performance.now()
    this.#transmit(now)
    this.#freeAt = Math.max(this.#freeAt, now)
    enqueue()
    this.#senders.add(sender)
    this.#advance()
  }

  #advance(): void {
    const now = performance.now()
    this.#transmit(now)
    this.#deliver(now)
    clearTimeout(this.#timer)
    const nextAt = Math.min(this.#inFlight[0]?.arrivesAt ?? Infinity, this.#senders.size > 0 ? this.#freeAt : Infinity)
    if (nextAt < Infinity) this.#timer = setTimeout(() => this.#advance(), nextAt - now)
  }

  #transmit(now: number): void {
    const packetBytes = Math.max(MIN_PACKET_BYTES, Math.floor(this.#bytesPerMs))
    for (const sender of this.#senders) {
      if (this.#freeAt > now) return
      this.#senders.delete(sender)
      if (sender.queuedBytes === 0) continue
      const packet = sender.takePacket(packetBytes)
      this.#freeAt += packet.length / this.#bytesPerMs
      this.#inFlight.push({ sender, packet, arrivesAt: this.#freeAt + this.#latencyMs })
      if (sender.queuedBytes > 0) this.#senders.add(sender)
    }
  }

  #deliver(now: number): void {
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.arrivesAt <= now) {
      const { sender, packet } = this.#inFlight.shift()!
      if (!sender.isSilent) this.carriedBytes += packet.length
      sender.onArrival(packet)
    }
    for (const mark of this.#marks) {
      if (mark.bytes > this.carriedBytes) continue
      this.#marks.delete(mark)
      mark.onReached()
    }
  }
}

/**
 * All connections over a link share its rate. TCP itself ends at the proxy: its handshake takes no round trip, and the
 * proxy's kernel acknowledges as much as its receive buffer holds before those bytes have crossed the link.
 */
export class NetworkLink {
  /** From the clients to the server. */
  readonly up = new Wire()
  /** From the server to the clients. */
  readonly down = new Wire()

  /** Replaces the whole shape, also for open connections and for bytes that are queued. */
  shape({ mbits = Infinity, upMbits = mbits, downMbits = mbits, roundTripMs = 0 }: LinkShape): void {
    this.up.shape(upMbits, roundTripMs / 2)
    this.down.shape(downMbits, roundTripMs / 2)
  }
}
