import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { MessageExt } from '../../../ts/message/message-ext.js'
import { Turns } from '../../../ts/threads/turns.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const of = (topic: string): MessageExt => ({ topic, brokerName: 'a' }) as MessageExt

it('a thread that a quick topic frees does not go to a slow topic that has its share', async t => {
  mockTimers(t)
  const turns = new Turns(2, new AbortController().signal, undefined)
  const started: string[] = []
  for (const topic of ['Slow', 'Quick', 'Slow', 'Slow', 'Quick', 'Quick']) {
    void Promise.resolve(turns.take(of(topic))).then(() => started.push(topic))
  }
  for (let calls = 0; calls < 3; calls++) turns.release(of('Quick'), Date.now())
  await settle()
  assert.deepEqual(started, ['Slow', 'Quick', 'Quick', 'Quick', 'Slow'])
})
