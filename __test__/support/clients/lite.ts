/** Parents of lite topics, and their groups. */
import assert from 'node:assert/strict'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { rawCommand } from './raw-command.js'
import { until } from '../until.js'

export const LITE_PARENT = { attributes: { 'message.type': 'LITE' } }

/** mqadmin updateSubGroup for an orderly lite group, at the broker on this port of 127.0.0.1. `more` are attributes without `lite.sub.`. */
export async function createLiteGroup(
  port: number,
  groupName: string,
  parent: string,
  more: Record<string, string> = {},
  retryMaxTimes = 16
): Promise<void> {
  const others = Object.entries(more).map(([name, value]) => [`+lite.sub.${name}`, value])
  const attributes = { '+lite.bind.topic': parent, ...Object.fromEntries(others) }
  const body = Buffer.from(JSON.stringify({ groupName, consumeMessageOrderly: true, retryMaxTimes, attributes }))
  const { code, remark } = await rawCommand(port, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
  assert.equal(code, 0, remark)
}

const [POP_LITE, SUBSCRIBE, ACK] = [200_070, 200_071, 200_051]

/** A member of a lite group at one broker, by the requests that Apache's proxy sends. Bodies have the form `<text>`. */
export function liteMember(port: number, topic: string, group: string, clientId = 'member') {
  async function ask(code: number, fields: Record<string, string>, body?: Buffer) {
    const answer = await rawCommand(port, code, fields, body)
    assert.ok(answer.code === 0 || answer.code === 210, `${answer.code} ${answer.remark}`)
    return answer
  }
  function subscribe(...liteTopicSet: string[]) {
    const subscriptionSet = [{ action: 'PARTIAL_ADD', clientId, group, topic, liteTopicSet }]
    return ask(SUBSCRIBE, {}, Buffer.from(JSON.stringify({ subscriptionSet })))
  }
  /** Pops and acknowledges so many messages, one by one. */
  async function take(count: number): Promise<string[]> {
    const [texts, on] = [new Array<string>(), { consumerGroup: group, topic }]
    const pop = { ...on, clientId, maxMsgNum: '1', invisibleTime: '60000', pollTime: '0' }
    while (texts.length < count) {
      const { body, extFields } = await until(`${group} pops more than [${texts.join()}]`, async () => {
        const answer = await ask(POP_LITE, { ...pop, bornTime: String(Date.now()) })
        return answer.body.length > 0 && answer
      })
      const record = body.toString('latin1')
      const property = (name: string) => new RegExp(`${name}\u0001([\\w-]+)`).exec(record)![1]!
      const [liteTopic, offset] = [property('__LITE_TOPIC'), property('INNER_MULTI_QUEUE_OFFSET')]
      const extraInfo = `0 ${extFields!['popTime']} 60000 999 0 broker 0 ${offset}`
      await ask(ACK, { ...on, queueId: '0', offset, liteTopic, extraInfo })
      texts.push(/<([a-z]+\d)>/.exec(record)![1]!)
    }
    return texts
  }
  return { subscribe, take }
}

/** Sends each text, such as `ann0`, to the lite topic that it begins with. */
export async function sendLite(port: number, topic: string, ...texts: string[]): Promise<void> {
  for (const text of texts) {
    const properties = `__LITE_TOPIC\u0001${text.slice(0, -1)}\u0002`
    const header = { a: 'site', b: topic, c: 'TBW102', d: '1', e: '0', f: '0', g: '0', h: '0', i: properties }
    const { code, remark } = await rawCommand(port, RequestCode.SEND_MESSAGE_V2, header, Buffer.from(`<${text}>`))
    assert.equal(code, 0, remark)
  }
}
