import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import { ConnectionError } from '../../../ts/errors.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { instrument } from '../../../ts/telemetry/opentelemetry.js'
import { ScriptedQueue, emptyPull } from '../helpers/scripted-queue.js'
import { withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

class Reader extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}

  async values(name: string): Promise<unknown[]> {
    const metrics = (await this.collect()).resourceMetrics.scopeMetrics.flatMap(scope => scope.metrics)
    const metric = metrics.find(({ descriptor }) => descriptor.name === `rocketmq.consumer.${name}.messages`)
    return metric?.dataPoints.map(({ value }) => value) ?? []
  }
}

describe('the metrics of a consumer', () => {
  it('count expired messages once, and never show a stale lag', async t => {
    const reader = new Reader()
    t.after(instrument({ meterProvider: new MeterProvider({ readers: [reader] }) }).disable)
    await using queue = await new ScriptedQueue(t).start()
    await queue.respond(emptyPull(21, 'OFFSET_TOO_SMALL', 15))
    assert.deepEqual([await reader.values('lag'), await reader.values('expired')], [[35], [5]])
    queue.remoting.answers.set(RequestCode.GET_MAX_OFFSET, ({ address }) => new ConnectionError('refused', address))
    assert.deepEqual(await reader.values('lag'), [NaN])
    await queue.consumer.shutdown()
    assert.deepEqual(await reader.values('lag'), [0])
  })
})
