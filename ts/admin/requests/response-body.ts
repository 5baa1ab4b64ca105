import Long from 'long'
import { ProtocolError } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { parseFastJson } from '../../route/fast-json.js'
import { queueOfKey } from '../../route/queue-table.js'

/**
 * A JSON object in a response. Missing members read as 0, false or empty, as in Java's classes. A member of the wrong type throws a
 * ProtocolError.
 */
export class ResponseBody {
  readonly #what: string
  readonly #members: Readonly<Record<string, unknown>>

  /** @param what for the error text */
  constructor(what: string, value: unknown) {
    this.#what = what
    if (typeof value !== 'object' || Array.isArray(value))
      throw new ProtocolError(`${what} is malformed: expected an object`)
    this.#members = (value ?? {}) as Record<string, unknown>
  }

  /** @throws ProtocolError if it is not a JSON object */
  static parse(what: string, body: Buffer): ResponseBody {
    return new ResponseBody(what, parseFastJson(body, what))
  }

  /** The raw members. */
  get members(): Readonly<Record<string, unknown>> {
    return this.#members
  }

  text(name: string): string {
    const value = this.#members[name] ?? ''
    return typeof value === 'object' ? this.#refuse(name) : String(value)
  }

  number(name: string): number {
    const value = Number(this.#members[name] ?? 0)
    return Number.isNaN(value) ? this.#refuse(name) : value
  }

  numbers<Name extends string>(names: readonly Name[]): Record<Name, number> {
    const entries = names.map(name => [name, this.number(name)])
    return Object.fromEntries(entries) as Record<Name, number>
  }

  long(name: string): Long {
    return Long.fromNumber(this.number(name))
  }

  flag(name: string): boolean {
    return String(this.#members[name]) === 'true'
  }

  texts(name: string): string[] {
    return this.#list(name).map(String)
  }

  object(name: string): ResponseBody {
    return new ResponseBody(`${name} of ${this.#what}`, this.#members[name] ?? null)
  }

  objects(name: string): ResponseBody[] {
    return this.#list(name).map(value => new ResponseBody(`${name} of ${this.#what}`, value))
  }

  /** The members of a map. */
  entries(name: string): [key: string, value: ResponseBody][] {
    const { members } = this.object(name)
    return Object.entries(members).map(([key, value]) => [key, new ResponseBody(`${name} of ${this.#what}`, value)])
  }

  /** The entries of a map of strings. */
  textEntries(name: string): Record<string, string> {
    const { members } = this.object(name)
    return Object.fromEntries(Object.entries(members).map(([key, value]) => [key, String(value)]))
  }

  /** The members of a map by queue. */
  queues(name: string): [mq: MessageQueue, value: unknown][] {
    return Object.entries(this.object(name).members).map(([key, value]) => [
      queueOfKey(key) ?? this.#refuse(name),
      value
    ])
  }

  /** A queue that is a member, not a key. */
  queue(name: string): MessageQueue {
    const queue = this.object(name)
    return new MessageQueue(queue.text('topic'), queue.text('brokerName'), queue.number('queueId'))
  }

  #list(name: string): readonly unknown[] {
    const value = this.#members[name] ?? []
    return Array.isArray(value) ? value : this.#refuse(name)
  }

  #refuse(name: string): never {
    throw new ProtocolError(`${this.#what} is malformed: ${name} is ${JSON.stringify(this.#members[name])}`)
  }
}
