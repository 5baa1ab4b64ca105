import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { runInNewContext } from 'node:vm'
import { of, throwError } from 'rxjs'
import type { PushConsumerOptions } from '../../../../ts/index.js'
import { ScriptedQueue } from '../../helpers/scripted-queue.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

for (const orderly of [false, true]) {
  /** Delivers a message for each result, and returns what hooks saw of the calls and what was reported. */
  async function consume(t: TestContext, results: unknown[], options: Partial<PushConsumerOptions> = {}) {
    await using queue = new ScriptedQueue(t, options)
    const outcomes: unknown[] = []
    queue.consumer.registerConsumeMessageHook({
      hookName: 'outcomes',
      consumeMessageBefore: () => undefined,
      consumeMessageAfter: ({ returnType }) => void outcomes.push(returnType)
    })
    await queue.start(async message => results[message.queueOffsetNumber - 10], orderly)
    await queue.deliver(results.map((_, at) => 10 + at))
    return { outcomes, errors: [...queue.errors] }
  }

  describe(`the return value of a listener (orderly: ${orderly})`, () => {
    for (const [what, error] of [
      ['an Error', new Error('no stock')],
      ['an Error of another realm', runInNewContext('new Error("no stock")')]
    ]) {
      it(`is a failure if it is ${what}`, async t => {
        const { outcomes, errors } = await consume(t, [error])
        assert.deepEqual([outcomes, errors[0]?.message], [['EXCEPTION'], 'no stock'])
      })
    }

    for (const [what, generate] of Object.entries({
      generator: function* () {},
      'async generator': async function* () {}
    })) {
      it(`is a failure if it is a ${what}, whose body has not run`, async t => {
        const { outcomes, errors } = await consume(t, [generate()])
        assert.deepEqual(outcomes, ['FAILED'])
        assert.match(errors[0]!.message, /returned a generator/)
      })
    }

    it('is seen by hooks only when the work that it stands for has ended', async t => {
      const { outcomes } = await consume(t, [of(1), throwError(() => new Error('no stock'))])
      assert.deepEqual(outcomes, ['SUCCESS', 'EXCEPTION'])
    })

    it('acknowledges if it is false, which is reported once', async t => {
      const { outcomes, errors } = await consume(t, [false, null, { id: 1 }, false])
      assert.deepEqual([outcomes, errors.length], [Array(4).fill('SUCCESS'), 1])
      assert.match(errors[0]!.message, /returned false.*strictListenerResult/)
    })

    it('acknowledges if it only resembles work', async t => {
      const results = [null, { subscribe: () => undefined }, [].values()]
      assert.deepEqual(await consume(t, results), { outcomes: Array(3).fill('SUCCESS'), errors: [] })
    })

    for (const result of [false, null, true, 0, 'done', { id: 1 }]) {
      it(`is a failure under strictListenerResult if it is ${JSON.stringify(result)}`, async t => {
        const { outcomes, errors } = await consume(t, [result], { strictListenerResult: true })
        assert.deepEqual(outcomes, ['FAILED'])
        assert.match(errors[0]!.message, /must be nothing, .*count as failed/)
      })
    }

    it('acknowledges under strictListenerResult if it is nothing or the success status', async t => {
      const results = [undefined, orderly ? 'SUCCESS' : 'CONSUME_SUCCESS']
      assert.deepEqual(await consume(t, results, { strictListenerResult: true }), {
        outcomes: ['SUCCESS', 'SUCCESS'],
        errors: []
      })
    })
  })
}
