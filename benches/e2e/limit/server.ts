/** Appends what it reads to a file, and acknowledges each write with the number of its bytes. Arguments: FILE. */
import { openSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { once } from 'node:events'
import { serveRequests } from '../serve-requests.js'

const file = openSync(process.argv[2]!, 'a')

const server = createServer({ noDelay: true }, socket => {
  socket.on('error', () => socket.destroy())
  socket.on('data', (bytes: Buffer) => {
    writeFileSync(file, bytes)
    const acknowledgement = Buffer.allocUnsafe(4)
    acknowledgement.writeUInt32BE(bytes.length)
    socket.write(acknowledgement)
  })
})

async function main(): Promise<void> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await serveRequests(async () => (server.address() as AddressInfo).port)
  process.exit(0)
}

void main()
