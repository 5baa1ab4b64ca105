/** What the load process needs of a messaging client. */
export interface Driver {
  /** Creates topics, where the benchmark does not do that on the server itself. */
  createTopics?(topics: readonly string[]): Promise<void>
  /** Resolves when the server has acknowledged the message. */
  send(topic: string, body: Buffer): Promise<unknown>
  /** Consumes `topics` from their first message as a new group, with acknowledgements. Returns how to stop. */
  consume(group: string, topics: readonly string[], onMessage: (body: Uint8Array) => void): Promise<() => Promise<void>>
}
