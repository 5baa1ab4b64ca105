/** Members of groups in a process of their own, of either language. */
import { join } from 'node:path'
import type { GroupMember, JoinRequest, ReceivedRow } from './client.js'
import { LineProcess } from '../line-process.js'
import { until } from '../until.js'

interface Received {
  readonly member: string
  readonly received: ReceivedRow
}

/** Told to join groups and to leave them. What members consumed is here even when the process is killed. */
export class MemberProcess extends LineProcess {
  readonly #received: Map<string, ReceivedRow[]>

  constructor(name: string, command: string, commandArguments: readonly string[], cwd?: string) {
    const rows = new Map<string, ReceivedRow[]>()
    const onEvent = (event: object): void => {
      const { member, received } = event as Received
      rows.get(member)!.push(received)
    }
    super(name, command, commandArguments, { onEvent, ...(cwd !== undefined && { cwd }) })
    this.#received = rows
  }

  /** One for our own members; see native-peer.ts. */
  static native(): MemberProcess {
    return new MemberProcess('native-peer', process.execPath, [join(__dirname, 'native-peer.js')])
  }

  async join(request: JoinRequest): Promise<GroupMember> {
    const member = `member-${this.#received.size}`
    const rows: ReceivedRow[] = []
    this.#received.set(member, rows)
    await this.ask('join', { ...request, member })
    return {
      received: (atLeast, timeoutMs = 60_000) =>
        until(`${atLeast} messages`, () => rows.length >= atLeast && [...rows], { timeoutMs }),
      assignment: () => this.ask('assignment', { member }),
      [Symbol.asyncDispose]: () => this.ask('leave', { member })
    }
  }
}
