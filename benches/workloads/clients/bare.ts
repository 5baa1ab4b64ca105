import { once } from 'node:events'
import { type Socket, connect } from 'node:net'
import type { Driver } from './driver.js'

async function open(address: string): Promise<Socket> {
  const [host = '', port] = address.split(':')
  const socket = connect({ host, port: Number(port), noDelay: true })
  await once(socket, 'connect')
  return socket
}

/** The client of bare-server.ts: bodies with their lengths, no headers and no acknowledgements. */
export async function bareDriver(address: string): Promise<Driver> {
  const producer = await open(address)
  const sent = Promise.resolve()
  return {
    send(_, body) {
      if (producer.writableCorked === 0) {
        producer.cork()
        process.nextTick(() => producer.uncork())
      }
      const length = Buffer.allocUnsafe(4)
      length.writeUInt32BE(body.length)
      producer.write(length)
      producer.write(body)
      return sent
    },
    async consume(_group, _topics, onMessage) {
      const socket = await open(address)
      let rest: Buffer = Buffer.alloc(0)
      socket.on('data', (chunk: Buffer) => {
        rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
        while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE()) {
          const end = 4 + rest.readUInt32BE()
          onMessage(rest.subarray(4, end))
          rest = rest.subarray(end)
        }
      })
      return async () => void socket.destroy()
    }
  }
}
