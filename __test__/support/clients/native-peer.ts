/** Run as a process: our consumers, driven over stdin and stdout as PeerClient.java drives Apache's. */
import { createInterface } from 'node:readline'
import type { GroupMember, JoinRequest } from './client.js'
import { NativeClient } from './native-client.js'

interface Request extends JoinRequest {
  readonly id: number
  readonly op: string
  readonly member: string
}

const client = new NativeClient()
const members = new Map<string, GroupMember>()

// Whoever reads the pipe has the line before this process does anything else, so that none is lost when it is killed.
function print(object: object): void {
  process.stdout.write(`${JSON.stringify(object)}\n`)
}

async function perform({ op, member, ...request }: Request): Promise<unknown> {
  switch (op) {
    case 'join':
      members.set(member, await client.join(request, received => print({ member, received })))
      return null
    case 'assignment':
      return members.get(member)!.assignment()
    case 'leave':
      return members.get(member)![Symbol.asyncDispose]()
    default:
      throw new Error(`no such op: ${op}`)
  }
}

createInterface({ input: process.stdin })
  .on('line', line => {
    const request = JSON.parse(line) as Request
    perform(request).then(
      result => print({ id: request.id, result }),
      (error: Error) => print({ id: request.id, error: error.stack })
    )
  })
  .on('close', () => process.exit())
