/** The rule for a failed attempt, by the rows of its table in the manual. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { outcomeOfError } from '../../../ts/client/send/outcome.js'
import { type Decision, type Situation, decide, kindOf } from '../../../ts/client/send/retries.js'
import { BrokerError, BusyError, ConnectionError, ProtocolError, TimeoutError } from '../../../ts/errors.js'
import { repositoryRoot } from '../../support/repository.js'

/** Its retries are used up, which only some rows care about. */
const USUAL: Situation = {
  kind: 'temporary',
  mayDuplicate: false,
  mayReorder: false,
  needsPause: false,
  leftMs: 3_000,
  retries: 2,
  retriesUsed: 2,
  isUnobserved: false,
  hasQueue: false,
  isPaced: false,
  mayWait: true
}

const TABLE: [failure: string, consequence: string, Partial<Record<Decision, Partial<Situation>[]>>][] = [
  [
    "The send's [timeout](#timeouts) has passed, it is a one-way send, or its stream was destroyed",
    'fails',
    { fail: [{ leftMs: 0 }, { isUnobserved: true, kind: 'unreachable' }] }
  ],
  [
    'A retry would be stored behind a later message with the same key',
    'fails',
    { fail: [{ mayReorder: true, retriesUsed: 0 }] }
  ],
  [
    "The broker has refused the message because of a quota's rate limit",
    'follows [the rules of quotas](../operate/quotas.md)',
    {
      repeat: [{ kind: 'overRate' }, { kind: 'overRate', isPaced: true, hasQueue: true, retries: 0 }],
      fail: [
        { kind: 'overRate', hasQueue: true },
        { kind: 'overRate', leftMs: 2_000 },
        { kind: 'overRate', retries: 0 }
      ]
    }
  ],
  [
    "The refusal is permanent, or the send's fixed queue no longer exists",
    'fails',
    {
      fail: [
        { kind: 'permanent', retriesUsed: 0 },
        { kind: 'noQueue', hasQueue: true }
      ],
      repeat: [{ kind: 'noQueue' }]
    }
  ],
  [
    'The message may be stored, and the next broker would not recognize a retry as the same message',
    'uses a retry, or fails if none is left',
    {
      retry: [
        { mayDuplicate: true, retriesUsed: 1 },
        { mayDuplicate: true, retriesUsed: 1, hasQueue: true }
      ],
      fail: [{ mayDuplicate: true }, { mayDuplicate: true, kind: 'unreachable' }]
    }
  ],
  [
    'The refusal concerns this broker, and is likely to last',
    'uses a retry, or fails if none is left',
    {
      retry: [{ kind: 'ofBroker', retriesUsed: 1 }],
      fail: [{ kind: 'ofBroker' }]
    }
  ],
  [
    'The request reached no broker, or a busy broker has refused a part of a stream or list',
    'is repeated until its timeout',
    {
      repeat: [{ kind: 'unreachable', retries: 0 }],
      wait: [
        { kind: 'unreachable', retries: 0, needsPause: true },
        { isPaced: true, retries: 0, needsPause: true }
      ],
      fail: [{ kind: 'unreachable', needsPause: true, mayWait: false }]
    }
  ],
  [
    'The attempt had any other failure, which is temporary',
    'is repeated until its timeout, unless the number of retries is 0',
    {
      repeat: [{}, { hasQueue: true }, { mayWait: false }],
      wait: [{ needsPause: true }],
      fail: [{ retries: 0 }]
    }
  ]
]

const refusal = (code: number, remark = 'no') => new BrokerError(code, remark, 'a:1', 310)

describe('the retry rule', () => {
  for (const [failure, consequence, decisions] of TABLE) {
    it(`${failure}: the send ${consequence}`, () => {
      for (const [decision, situations] of Object.entries(decisions)) {
        for (const each of situations) assert.equal(decide({ ...USUAL, ...each }), decision, JSON.stringify(each))
      }
    })
  }

  it('has the same table in the manual', () => {
    const page = readFileSync(join(repositoryRoot(), 'docs/reference/producer-reference.md'), 'utf8')
    const section = page.slice(page.indexOf('## Retries'), page.indexOf('## Timeouts'))
    const rows = [...section.matchAll(/^\| (.+?) +\| (.+?) +\|$/gm)].slice(2).map(row => row.slice(1))
    assert.deepEqual(
      rows,
      TABLE.map(row => row.slice(0, 2))
    )
  })

  it('gives each error one outcome and one kind', () => {
    for (const [error, outcome, kind] of [
      [new ConnectionError('refused', 'a:1', { outage: true }), 'notSent', 'unreachable'],
      [new BusyError('too many requests'), 'notSent', 'temporary'],
      [new ConnectionError('reset', 'a:1'), 'unknown', 'temporary'],
      [new TimeoutError('late', 1), 'unknown', 'temporary'],
      [new ProtocolError('malformed'), 'unknown', 'ofBroker'],
      [refusal(1), 'unknown', 'ofBroker'],
      [refusal(1, 'request queueId[7] is illegal'), 'refused', 'noQueue'],
      [refusal(2), 'refused', 'temporary'],
      [refusal(2, '[QUOTA maxBytes] full'), 'refused', 'ofBroker'],
      [refusal(2, '[QUOTA sendBytesPerSecond] slow'), 'refused', 'overRate'],
      [refusal(14), 'refused', 'temporary'],
      [refusal(14, 'could not forward the request to b'), 'unknown', 'temporary'],
      [refusal(16), 'refused', 'ofBroker']
    ] as const) {
      assert.deepEqual([outcomeOfError(error), kindOf(error, true)], [outcome, kind], error.message)
    }
    assert.equal(kindOf(refusal(2), false), 'permanent')
  })
})
