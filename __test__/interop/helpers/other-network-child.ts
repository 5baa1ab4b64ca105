/**
 * Holds the namespace of an `OtherNetwork`, and relays each port to the Unix socket of that name. Arguments: DIRECTORY
 * PORT...
 */
import { type Socket, connect } from 'node:net'
import { join } from 'node:path'
import { TcpProxy } from '../../support/tcp-proxy.js'

class ToUnixSocket extends TcpProxy {
  constructor(private readonly path: string) {
    super()
  }

  protected override dial(): Socket {
    return connect(this.path)
  }
}

async function listen(directory: string, ports: readonly string[]): Promise<void> {
  for (const port of ports) await new ToUnixSocket(join(directory, port)).listen(Number(port))
  console.log('listening')
}

// Its input ends with the test's process, even if that is killed.
process.stdin.on('end', () => process.exit()).resume()
void listen(process.argv[2]!, process.argv.slice(3))
