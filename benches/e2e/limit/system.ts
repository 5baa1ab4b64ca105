/** The limit: the bytes of a row from a socket to a file, with acknowledgements and no protocol. */
import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import { LineProcess } from '../../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../../__test__/support/owned.js'
import { Load } from '../load.js'
import type { Row } from '../real/rows.js'
import type { Server } from '../real/systems.js'

/** Whether the cost of a row is that of moving its bytes, and not that of a feature. */
export function hasLimit(row: Row): boolean {
  const feature = row.compressType ?? row.transaction ?? row.enableTrace ?? row.openTelemetry ?? row.onlyOurs
  return feature === undefined && row.kafkaJava === undefined && row.shape !== 'timer' && row.shape !== 'spread'
}

export async function startLimit(): Promise<Server> {
  const home = new TemporaryDirectory()
  const file = join(home.path, 'log')
  const server = new LineProcess('the server of the limit', process.execPath, [join(__dirname, 'server.js'), file])
  const port = await server.ask<number>('port')
  return {
    pids: [server.pid],
    pausedPids: [],
    async withLoad(work) {
      await using load = Load.limit(port)
      return await work(load)
    },
    free: async () => truncateSync(file),
    async [Symbol.asyncDispose]() {
      await server[Symbol.asyncDispose]()
      home[Symbol.dispose]()
    }
  }
}
