/**
 * An automatic list that a broker has refused. Each of its messages gets one attempt by itself at that broker. If all
 * of those are stored, the broker has objected to the list and not to a message, as hosted services do.
 */
export class RefusedList {
  #unstored: number
  readonly #onAllStored: () => void

  constructor(
    readonly brokerName: string,
    messages: number,
    onAllStored: () => void
  ) {
    this.#unstored = messages
    this.#onAllStored = onAllStored
  }

  noteStoredAlone(): void {
    if (--this.#unstored === 0) this.#onAllStored()
  }
}
