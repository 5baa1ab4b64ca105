/**
 * Prints the peak memory of `rocketmq-native gateway` while 5,000 polls wait. Run `node build/benches/http-polls.js`
 * on Linux.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { Cli } from '../__test__/support/cli.js'
import { until } from '../__test__/support/until.js'
import { startServer } from '../ts/index.js'

const POLLS = 5_000
const GROUPS = 10
/** Each poll waits 20 s, and is then repeated. */
const ROUNDS = 3

async function post(url: string, body = ''): Promise<void> {
  const [response] = await once(request(url, { method: 'POST' }).end(body), 'response')
  const received = await text(response)
  if (response.statusCode >= 300) throw new Error(received)
}

async function measure(): Promise<void> {
  await using server = await startServer()
  await using gateway = new Cli(['gateway', '-n', server.nameServerAddress, '--gateway-port', '0'])
  const topic = `${await until('it listens', () => /http:\S+:\d+/.exec(gateway.stdout)?.[0])}/v1/topics/Orders`
  await post(`${topic}/messages`, 'creates the topic')
  const poll = async (_: unknown, at: number): Promise<void> => {
    const url = `${topic}/groups/group-${at % GROUPS}/receive?tags=none`
    for (let round = 0; round < ROUNDS; round++) await post(url)
  }
  await Promise.all(Array.from({ length: POLLS }, poll))
  const peakKib = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${gateway.pid}/status`, 'utf8'))![1])
  console.log(`${POLLS} polls of ${GROUPS} groups: at most ${Math.round(peakKib / 1024)} MiB of RSS`)
}

void measure()
