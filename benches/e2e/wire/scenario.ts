/** What compression gains where the network is the limit. */
import { reasonOf } from '../../install-programs.js'
import { progress } from '../../runner/progress.js'
import type { Scenario } from '../../runner/scenario.js'
import { scenarioOf } from '../real/contest.js'
import { installKafka } from '../real/kafka.js'
import { INSTALL, type Installed, withOurClient } from '../real/systems.js'
import { startNative } from '../servers.js'
import { BEHIND_LINK, carriedBytes, isBehindLink } from './link.js'

async function installCompressing(): Promise<Installed> {
  return { ...(await INSTALL.ours()), start: async () => withOurClient(await startNative({ wireCompression: true })) }
}

const contest = scenarioOf({
  summary: 'A link of 1 Gbit/s, with and without LZ4: 1 KiB of JSON, a key, a tag and 3 properties',
  contenders: {
    ours: {
      title: 'ours',
      row: { name: '1,024 in flight', shape: 'event' },
      install: INSTALL.ours
    },
    compressed: {
      title: 'ours, wireCompression',
      row: { name: '1,024 in flight', shape: 'event', wireCompression: true },
      install: installCompressing
    },
    'kafka-java': {
      title: 'Kafka, Java, LZ4',
      row: {
        name: 'acks=all, batches of up to 256 KiB, 8,192 in flight',
        shape: 'event',
        inFlight: 8_192,
        compressType: 'LZ4'
      },
      install: INSTALL['kafka-java']
    }
  },
  counters() {
    const { toServer, toClient } = carriedBytes()
    return { 'Bytes to the server a message': toServer, 'Bytes back a message': toClient }
  }
})

export const wire: Scenario = {
  ...contest,
  async wrapper() {
    if (isBehindLink()) return undefined
    // No registry can be reached from behind the link.
    await installKafka().catch((error: unknown) => progress(`Kafka cannot be installed: ${reasonOf(error)}`))
    return BEHIND_LINK
  }
}
