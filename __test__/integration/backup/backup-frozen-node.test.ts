/** A frozen process accepts connections and never responds. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { sendTexts, startProducer } from '../../support/clients/clients.js'
import { Site } from '../../support/servers/site.js'

allowInFile(OUTAGE)

const topic = 'Orders'
/** The timeout of a request for a page, which a backup must not wait for. */
const PAGE_TIMEOUT_MS = 30_000

const skip = process.platform === 'win32' && 'Windows has no SIGSTOP'

it('a backup does not wait for the frozen node of a slave', { skip }, async () => {
  await using site = await (await Site.plan()).start()
  await site.createTopic(topic)
  await using producer = await startProducer(site)
  await sendTexts(producer, topic, ['a'])
  const [group] = await site.admin.replicas.list()
  const slave = site.nodes.find(({ address }) => address !== group!.master!.address)!
  slave.freeze()
  try {
    const startMs = performance.now()
    await succeeds(['backup', site.path('backup'), '-n', site.nameServerAddress])
    assert.ok(performance.now() - startMs < PAGE_TIMEOUT_MS)
  } finally {
    slave.thaw()
  }
})
