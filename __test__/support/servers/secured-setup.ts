/** A server with authentication, its administrator, and users with a few rules each. */
import { createHmac } from 'node:crypto'
import { Admin, type ServerOptions, startServer } from '../../../ts/index.js'
import { rawCommand } from '../clients/raw-command.js'
import { portOf } from './group-setup.js'

export const keyOf = (user: string) => ({ accessKey: user, secretKey: `secret-of-${user}` })

export async function setUpSecured(topics: readonly string[], options: ServerOptions = {}) {
  const server = await startServer({ auth: { admin: keyOf('root') }, ...options })
  const namesrvAddr = server.nameServerAddress
  const admin = new Admin({ namesrvAddr, credentials: keyOf('root') })
  await admin.start()
  for (const topic of topics) await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
  return {
    server,
    admin,
    namesrvAddr,
    /** A rule reads `Allow Pub,Sub Topic:Orders`. */
    async addUser(name: string, ...rules: string[]) {
      await admin.access.createUser(name, { password: keyOf(name).secretKey })
      const parsed = rules
        .map(rule => rule.split(' '))
        .map(([decision, actions, resource]) => ({ decision, actions: actions!.split(','), resource }))
      await admin.access.allow(`User:${name}`, parsed as Parameters<typeof admin.access.allow>[1])
    },
    signed(user: string, code: number, fields: Record<string, unknown>, body: string | Buffer = '') {
      const all = Object.entries({ ...fields, AccessKey: user }).map(([key, value]) => [key, `${value}`] as const)
      const values = all.toSorted(([left], [right]) => (left < right ? -1 : 1)).map(([, value]) => value)
      const Signature = createHmac('sha1', keyOf(user).secretKey).update(values.join('')).update(body).digest('base64')
      return rawCommand(portOf(server), code, { ...Object.fromEntries(all), Signature }, Buffer.from(body))
    },
    async [Symbol.asyncDispose]() {
      for (const each of [admin, server]) await each.shutdown()
    }
  }
}
