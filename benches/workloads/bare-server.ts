/** The physical limit: appends what it reads to a file, and forwards it to the consumers. Arguments: PORT FILE. */
import { openSync, writeSync } from 'node:fs'
import { type Socket, createServer } from 'node:net'

const [port, path = ''] = process.argv.slice(2)
const file = openSync(path, 'a')
const consumers = new Set<Socket>()

createServer({ noDelay: true }, socket => {
  consumers.add(socket)
  socket.on('close', () => consumers.delete(socket)).on('error', () => socket.destroy())
  socket.on('data', (bytes: Buffer) => {
    consumers.delete(socket)
    writeSync(file, bytes)
    for (const consumer of consumers) consumer.write(bytes)
  })
}).listen(Number(port), '127.0.0.1')
