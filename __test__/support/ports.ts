import { reservePorts } from '../../ts/cluster/ports.js'

/**
 * A port that no other test gets until this process exits, whether a server listens on it or not. The same holds for the two on
 * each side: a broker also listens two below (the "VIP channel") and one above (replication).
 */
export async function freePort(): Promise<number> {
  return (await reservePorts()).first + 4
}

/** For `startServer()`, if the server is restarted or its clients outlive it. */
export async function freePorts(): Promise<{ port: number; nameServerPort: number }> {
  return { port: await freePort(), nameServerPort: await freePort() }
}
