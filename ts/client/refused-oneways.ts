import { BrokerError, SendError } from '../errors.js'
import { asArgument } from '../format.js'
import { permissionAdvice } from '../remoting/permission-advice.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { RemotingCommand, RemotingResponse } from '../remoting/types.js'
import type { ClientInstance } from './client-instance.js'
import { ONEWAY_LOSS } from './outages.js'

/**
 * NOTIFY_ONEWAYS_REFUSED (21024): reports the one-way sends that our broker has refused to their producer. Their
 * promises have resolved, so this is all that their caller learns. The broker limits the rate of its notices.
 */
export function receiveRefusedOneways(
  instance: ClientInstance,
  address: string,
  { extFields, remark = '' }: RemotingCommand
): RemotingResponse {
  const { bname, producerGroup = '', topic: wireTopic = '', count, code } = extFields
  const producer = instance.producerOf(producerGroup)
  const topic = producer?.userTopic?.(wireTopic) ?? wireTopic
  const cause = new BrokerError(Number(code), remark, address, RequestCode.SEND_MESSAGE_V2, extFields)
  const sends = count === '1' ? 'a one-way send' : `${count} one-way sends`
  const target = topic === '' ? 'further topics' : `topic ${topic}`
  const remedy =
    adviceFor(cause, wireTopic, instance.config.credentials?.accessKey) ??
    'use send() for messages that must not be lost'
  const text = `broker ${bname} has dropped ${sends} to ${target}: ${cause.message}; ${remedy}`
  const report = producer?.status?.report ?? instance.report
  report(new SendError(text, topic, [], cause), ONEWAY_LOSS.dropped)
  return { code: ResponseCode.SUCCESS }
}

function adviceFor(refusal: BrokerError, topic: string, accessKey: string | undefined): string | undefined {
  const { responseCode, remark, requestCode } = refusal
  if (responseCode === ResponseCode.NO_PERMISSION) return permissionAdvice(remark, accessKey, requestCode)
  if (responseCode !== ResponseCode.TOPIC_NOT_EXIST || topic === '') return undefined
  return `create the topic with rocketmq-native topics create ${asArgument(topic)}`
}
