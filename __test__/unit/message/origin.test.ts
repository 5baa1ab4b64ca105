import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MessageExt } from '../../../ts/message/message-ext.js'
import { originOf } from '../../../ts/message/origin.js'
import { encodeProperty } from '../../../ts/message/properties.js'
import { decodeRecord, encodeRecord } from '../../../ts/message/record.js'
import { recordsAt } from '../../support/fakes/records.js'

const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }

function originIn(topic: string, named: string): string | undefined {
  const properties = encodeProperty('RETRY_TOPIC', named)
  return originOf(new MessageExt(encodeRecord({ ...decodeRecord(recordsAt([1])), topic, properties }), 0, FROM))
}

it("a dead letter that names its group's POP retry topic comes from the topic of those retries", () => {
  assert.equal(originIn('%DLQ%mail_workers', '%RETRY%mail_workers_Mail_Jobs'), 'Mail_Jobs')
  assert.equal(originIn('%DLQ%ns%workers', '%RETRY%ns%workers+ns%Jobs'), 'ns%Jobs')
})

it('any other dead letter or retry comes from the topic that it names', () => {
  assert.equal(originIn('%DLQ%workers', 'Jobs'), 'Jobs')
  assert.equal(originIn('%DLQ%auditors', '%RETRY%workers_Jobs'), '%RETRY%workers_Jobs')
  assert.equal(originIn('%RETRY%workers', 'Jobs'), 'Jobs')
})
