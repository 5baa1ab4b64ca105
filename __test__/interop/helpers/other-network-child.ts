/**
 * Holds the namespace of an `OtherNetwork`, and relays each port to the Unix socket of that name. Arguments: DIRECTORY
 * PORT...
 */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { splice } from './other-network.js'

async function listen(directory: string, ports: readonly string[]): Promise<void> {
  for (const port of ports) {
    const server = createServer({ noDelay: true }, socket => splice(socket, connect(join(directory, port))))
    await once(server.listen(Number(port), '127.0.0.1'), 'listening')
  }
  console.log('listening')
}

// Its input ends with the test's process, even if that is killed.
process.stdin.on('end', () => process.exit()).resume()
void listen(process.argv[2]!, process.argv.slice(3))
