/**
 * Prints the peak memory of a gateway's process while 5,000 polls wait. Run `node build/benches/http-polls.js`. Much of
 * it is garbage, which Node's flag `--heap-growing-percent=30` has collected earlier.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { startGateway, startServer } from '../ts/index.js'

const POLLS = 5_000
const GROUPS = 10
/** Each poll waits 20 s, and is then repeated. */
const ROUNDS = 3

async function serve(namesrvAddr: string): Promise<void> {
  await using gateway = await startGateway({ namesrvAddr })
  process.send!(gateway.url)
  await once(process, 'message')
  console.log(
    `${POLLS} polls of ${GROUPS} groups: at most ${Math.round(process.resourceUsage().maxRSS / 1024)} MB of RSS`
  )
  process.disconnect()
}

async function post(url: string, body = ''): Promise<void> {
  const [response] = await once(request(url, { method: 'POST' }).end(body), 'response')
  const received = await text(response)
  if (response.statusCode >= 300) throw new Error(received)
}

async function measure(): Promise<void> {
  await using server = await startServer()
  const child = fork(__filename, [server.nameServerAddress])
  try {
    const topic = `${(await once(child, 'message'))[0]}/v1/topics/Orders`
    await post(`${topic}/messages`, 'creates the topic')
    const poll = async (_: unknown, at: number): Promise<void> => {
      const url = `${topic}/groups/group-${at % GROUPS}/receive?tags=none`
      for (let round = 0; round < ROUNDS; round++) await post(url)
    }
    await Promise.all(Array.from({ length: POLLS }, poll))
  } finally {
    child.send('stop')
    await once(child, 'exit')
  }
}

void (process.argv[2] === undefined ? measure() : serve(process.argv[2]))
