/** What a tunnel costs: sends to one server, directly and through its name server's port. */
import { Cli } from '../__test__/support/cli.js'
import { TemporaryDirectory } from '../__test__/support/owned.js'
import { Producer } from '../ts/index.js'
import { sendAll } from './features/send-all.js'
import { roundsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Scenario } from './runner/scenario.js'
import { tablesByMeasurement } from './runner/tables.js'

async function measureSends(isTunneled: boolean, bodyBytes: number, count: number): Promise<number> {
  using directory = new TemporaryDirectory()
  const ports = ['--port', '0', '--name-server-port', '0']
  await using server = new Cli(['broker', '--data', directory.path, ...ports, '--allow-tunnels'])
  const { nameServer } = await server.untilServing()
  await using producer = new Producer({ namesrvAddr: nameServer, producerGroup: 'tunnel', tunnel: isTunneled })
  await producer.start()
  const message = { topic: 'Tunnel', body: Buffer.alloc(bodyBytes, 'x') }
  await producer.send(message)
  // The first part warms up the code.
  await sendAll(Math.ceil(count / 4), ended => producer.send(message, ended))
  return await sendAll(count, ended => producer.send(message, ended))
}

async function compare(run: Run): Promise<void> {
  const count = run.options.count('messages')
  await run.measure({
    systems: [
      { title: 'direct', start: () => ({ isTunneled: false }) },
      { title: 'through a tunnel', start: () => ({ isTunneled: true }) }
    ],
    measurements: [128, 1_024].map(bytes => ({
      name: `sends of ${bytes} B, 1,024 in flight`,
      measure: async ({ isTunneled }: { isTunneled: boolean }) => ({
        'per s': await measureSends(isTunneled, bytes, count)
      })
    }))
  })
}

export const tunnel: Scenario = {
  summary: 'Sends to our server, directly and through a tunnel',
  options: {
    rounds: roundsOption(3),
    messages: { help: 'for each measurement', default: 1_000_000, quick: 20_000 }
  },
  run: compare,
  report: tablesByMeasurement
}
