/** Lookups and requests for tests of several replica groups. */
import assert from 'node:assert/strict'
import { type Admin, RouteError } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { rawCommand } from '../clients/raw-command.js'
import { until } from '../until.js'

export const GROUPS = ['broker-a', 'broker-b', 'broker-c']

/** Waits until `holds` is true of each group. */
export async function onAll(what: string, holds: (broker: string) => Promise<boolean>): Promise<void> {
  for (const broker of GROUPS) await until(`${what} on ${broker}`, () => holds(broker))
}

/** The sorted brokers in the route of a topic. */
export async function brokersWith(admin: Admin, topic: string): Promise<string[]> {
  try {
    return (await admin.topics.route(topic)).queueDatas.map(({ brokerName }) => brokerName).toSorted()
  } catch (error) {
    if (error instanceof RouteError) return []
    throw error
  }
}

/** The messages of a topic, on one broker or on all. */
export async function messageCount(admin: Admin, topic: string, broker?: string): Promise<number> {
  const queues = (await admin.topics.stats(topic)).queues.filter(
    ({ queue }) => (broker ?? queue.brokerName) === queue.brokerName
  )
  return queues.reduce((sum, { minOffset, maxOffset }) => sum + maxOffset.subtract(minOffset).toNumber(), 0)
}

/** Sends a request to the broker at `address`, which has to succeed. */
export async function request(
  address: string,
  code: number,
  fields: Record<string, string>,
  body?: Buffer
): Promise<string> {
  const response = await rawCommand(Number(address.split(':')[1]), code, fields, body)
  assert.equal(response.code, 0, response.remark ?? '')
  return response.body.toString()
}

/** Sends a message to the broker at `address`, which creates the topic if it has none. */
export async function send(address: string, topic: string, queueId = 0): Promise<void> {
  const fields = { a: 'producers', b: topic, c: 'TBW102', d: '4', e: String(queueId), f: '0', g: '0', h: '0' }
  await request(address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from(topic))
}

/** Deletes a topic on the broker at `address` only, which `Admin` does not offer. */
export async function deleteTopic(address: string, topic: string): Promise<void> {
  await request(address, RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
}

const GET_ALL_MESSAGE_REQUEST_MODE = 402

/** The consume modes that are set on the broker at `address`, as JSON. */
export function consumeModes(address: string): Promise<string> {
  return request(address, GET_ALL_MESSAGE_REQUEST_MODE, {})
}
