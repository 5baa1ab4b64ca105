/** The rule for a failed attempt, by the rows of its table in the manual. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { outcomeOfError } from '../../../ts/client/send/model/errors.js'
import { type Decision, type Situation, decide, kindOf } from '../../../ts/client/send/model/retries.js'
import { BrokerError, BusyError, ConnectionError, ProtocolError, TimeoutError } from '../../../ts/errors.js'
import { repositoryRoot } from '../../support/repository.js'

const USUAL: Situation = {
  kind: 'temporary',
  mayDuplicate: false,
  wouldBeCutOff: false,
  needsPause: false,
  leftMs: 3_000,
  retries: 2,
  retriesUsed: 2,
  isUnobserved: false,
  hasQueue: false,
  isPaced: false,
  mayWait: true
}

/** By the first column, situations in which that row is the first that matches. */
const SITUATIONS: Record<string, Partial<Situation>[]> = {
  "The send's [timeout](#timeouts) has passed, it is a one-way send, or its stream was destroyed": [
    { leftMs: 0 },
    { isUnobserved: true, kind: 'unreachable' }
  ],
  'The broker has refused it, and the time that is left would not do for another refusal': [{ wouldBeCutOff: true }],
  "The broker has refused the message because of a quota's rate limit": [],
  "The refusal is permanent, or the send's fixed queue no longer exists": [
    { kind: 'permanent' },
    { kind: 'noQueue', hasQueue: true }
  ],
  'The message may be stored, and the next broker would not recognize a retry as the same message': [
    { mayDuplicate: true },
    { mayDuplicate: true, hasQueue: true },
    { mayDuplicate: true, kind: 'unreachable' }
  ],
  'The refusal concerns this broker, and is likely to last': [{ kind: 'ofBroker' }],
  'The producer is shutting down, and the next broker has failed this send already': [
    { kind: 'unreachable', needsPause: true, mayWait: false },
    { needsPause: true, mayWait: false }
  ],
  'The request reached no broker, or a busy broker has refused a part of a stream or list': [
    { kind: 'unreachable' },
    { kind: 'unreachable', needsPause: true },
    { isPaced: true, needsPause: true }
  ],
  'The attempt had any other failure, which is temporary': [
    {},
    { hasQueue: true },
    { mayWait: false },
    { kind: 'noQueue' },
    { needsPause: true }
  ]
}

/** What the second column means. */
const MEANINGS: Record<string, (situation: Situation) => Decision> = {
  fails: () => 'fail',
  'uses a retry, or fails if none is left': ({ retries, retriesUsed }) => (retriesUsed < retries ? 'retry' : 'fail'),
  'is repeated until its timeout': repeated,
  'is repeated until its timeout, unless the number of retries is 0': situation =>
    situation.retries === 0 ? 'fail' : repeated(situation)
}

function repeated({ needsPause }: Situation): Decision {
  return needsPause ? 'wait' : 'repeat'
}

const whenOverRate = (changes: Partial<Situation>) => decide({ ...USUAL, kind: 'overRate', ...changes })

const RETRIES = [
  { retries: 2, retriesUsed: 1 },
  { retries: 2, retriesUsed: 2 },
  { retries: 0, retriesUsed: 0 }
]

const page = readFileSync(join(repositoryRoot(), 'docs/reference/producer-reference.md'), 'utf8')
const section = page.slice(page.indexOf('## Retries'), page.indexOf('## Timeouts'))
const rows = [...section.matchAll(/^\| (.+?) +\| (.+?) +\|$/gm)].slice(2).map(row => [row[1]!, row[2]!] as const)

const refusal = (code: number, remark = 'no') => new BrokerError(code, remark, 'a:1', 310)

describe('the retry rule', () => {
  it('has situations for every row of the manual', () => {
    assert.deepEqual(
      rows.map(([failure]) => failure),
      Object.keys(SITUATIONS)
    )
  })

  for (const [failure, consequence] of rows.filter(([, text]) => !text.includes('quotas'))) {
    it(`${failure}: the send ${consequence}`, () => {
      for (const each of SITUATIONS[failure]!.flatMap(changes =>
        RETRIES.map(retries => ({ ...changes, ...retries }))
      )) {
        const situation = { ...USUAL, ...each }
        assert.equal(decide(situation), MEANINGS[consequence]!(situation), JSON.stringify(each))
      }
    })
  }

  it('repeats a send that is over a rate only if it is paced, or may move and has time and retries', () => {
    assert.deepEqual([{}, { isPaced: true, hasQueue: true, retries: 0 }].map(whenOverRate), ['repeat', 'repeat'])
    assert.deepEqual([{ hasQueue: true }, { leftMs: 2_000 }, { retries: 0 }].map(whenOverRate), [
      'fail',
      'fail',
      'fail'
    ])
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
