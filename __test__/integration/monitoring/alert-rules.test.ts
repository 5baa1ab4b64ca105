/** The Prometheus alert rules in examples/deployment. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { repositoryRoot } from '../../support/repository.js'
import { promtool } from '../helpers/promtool.js'

const rules = join(repositoryRoot(), 'examples/deployment/chart/files/alerts.yaml')

describe('the alert rules', () => {
  it('and the dashboard use only metrics that the broker exports', async () => {
    // Only a broker with a role exports the replication metrics.
    await using server = await startServer({ metricsPort: 0, config: { brokerRole: 'SYNC_MASTER' } })
    const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
    // A counter without samples has only its TYPE line.
    const exported = new Set(page.match(/(?<=^|^# TYPE )rocketmq_\w+/gm))
    const texts = [rules, join(repositoryRoot(), 'examples/deployment/chart/files/grafana-board.json')].map(file =>
      readFileSync(file, 'utf8')
    )
    const used = texts
      .join()
      .match(/rocketmq_\w+/g)!
      .map(name => name.replace(/_bucket$/, ''))
    assert.deepEqual(
      used.filter(name => !exported.has(name)),
      []
    )
  })

  it('pass promtool check', t => promtool(t, 'check', 'rules', rules))

  it('fire on failures, and stay silent on a healthy cluster', t =>
    promtool(t, 'test', 'rules', join(repositoryRoot(), '__test__/fixtures/alerts.test.yaml')))
})
