/** What it costs that a single broker acknowledges a send only once it is on disk. */
import { randomBytes } from 'node:crypto'
import { NativeServer } from '../__test__/support/servers/native-server.js'
import { Producer } from '../ts/index.js'
import { roundsOption, secondsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Scenario } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const IN_FLIGHT = [1, 64, 1_024]
const WARM_UP_SECONDS = 1

/** Sends a second. */
async function sendFor(producer: Producer, inFlight: number, seconds: number): Promise<number> {
  const message = { topic: 'Flush', body: randomBytes(1_024) }
  const beganMs = performance.now()
  const end = AbortSignal.timeout(seconds * 1_000)
  let sent = 0
  const sendOneByOne = async (): Promise<void> => {
    while (!end.aborted) {
      await producer.send(message)
      sent++
    }
  }
  await Promise.all(Array.from({ length: inFlight }, sendOneByOne))
  return (1_000 * sent) / (performance.now() - beganMs)
}

async function measureSends(flushDiskType: string, inFlight: number, seconds: number): Promise<number> {
  await using server = await NativeServer.start({ properties: { flushDiskType } })
  await using producer = new Producer({ namesrvAddr: server.nameServer, producerGroup: 'flush' })
  await producer.start()
  await sendFor(producer, inFlight, WARM_UP_SECONDS)
  return await sendFor(producer, inFlight, seconds)
}

async function compare(run: Run): Promise<void> {
  const seconds = run.options.number('seconds')
  await run.measure({
    systems: ['SYNC_FLUSH', 'ASYNC_FLUSH'].map(title => ({ title, start: () => ({ flushDiskType: title }) })),
    measurements: IN_FLIGHT.map(inFlight => ({
      name: `${inFlight} in flight`,
      measure: async ({ flushDiskType }: { flushDiskType: string }) => ({
        'Sends of 1 KiB a second': await measureSends(flushDiskType, inFlight, seconds)
      })
    }))
  })
}

export const flush: Scenario = {
  summary: 'Sends to a single broker with SYNC_FLUSH and with ASYNC_FLUSH',
  options: { rounds: roundsOption(5), seconds: secondsOption(3) },
  run: compare,
  report: tablesByFigure
}
