/** A producer whose broker and name server are killed and come back elsewhere. */
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { sendThroughRestarts } from '../../support/checks/restarts.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeServer } from '../../support/servers/native-server.js'

allowInFile(OUTAGE)

describe('a producer under load', () => {
  for (const autoBatch of [false, true]) {
    it(`goes on through 10 kills of its broker${autoBatch ? ', with automatic batching' : ''}, and loses nothing`, async () => {
      using directory = new TemporaryDirectory()
      const options = { storeDirectory: directory.path, properties: { flushDiskType: 'SYNC_FLUSH' } }
      await sendThroughRestarts(10, () => NativeServer.start(options), { autoBatch })
    })
  }
})
