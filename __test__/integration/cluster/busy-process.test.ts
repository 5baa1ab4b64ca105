/** `startCluster()` in a process whose main thread, which carries the links between the nodes, does not get to run. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { it } from 'node:test'
import { startCluster } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'

allowInFile(OUTAGE)

/** Longer than the timeouts of heartbeats, of Raft, and of a broker's polls for its role. */
const STALL_MS = 4_000

/** The masters that the name servers list. Another process asks them, so this thread stays blocked. */
function listedMasters(namesrvAddr: string): string[] {
  const program = `
    import { Admin } from 'rocketmq-native'
    const admin = new Admin({ namesrvAddr: '${namesrvAddr}', mqClientApiTimeout: 60_000 })
    await admin.start()
    for (const [broker] of (await admin.nameServers.brokers()).values()) console.log(broker.brokerAddrs.get(0))
    await admin.shutdown()`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd: repositoryRoot() })
  return output.toString().trim().split('\n')
}

it('a blocked event loop changes no role or route, and an isolated master is still replaced', async () => {
  const events: string[] = []
  await using cluster = await startCluster({ onEvent: line => events.push(line) })
  await using producer = await startProducer(cluster, { sendMsgTimeout: 60_000 })
  const send = (): Promise<unknown> => producer.send({ topic: 'Orders', body: 'x' })
  await send()
  const master = await cluster.master()

  events.length = 0
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALL_MS)
  assert.deepEqual(listedMasters(cluster.nameServerAddress), Array(3).fill(master.brokerAddress))
  await send()
  assert.equal(await cluster.master(), master)
  assert.deepEqual(
    events.filter(line => /elected|new leader|in-sync set|unavailable/.test(line)),
    []
  )

  master.isolate()
  assert.notEqual(await cluster.master(), master)
})
