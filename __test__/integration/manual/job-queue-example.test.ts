import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { repositoryRoot } from '../../support/repository.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const USERS = 200

it('the job queue example does every job, and its schedule fires once for each time, through a kill of the master', async () => {
  await using cluster = (await Site.plan()).spawn()
  const { admin } = cluster
  const master = await cluster.master()
  const example = spawn(process.execPath, ['--import', 'tsx', 'examples/job-queue/main.mts', String(USERS)], {
    cwd: repositoryRoot(),
    env: { ...process.env, NAMESRV_ADDR: cluster.nameServerAddress }
  })
  using _ = { [Symbol.dispose]: () => void example.kill('SIGKILL') }
  const closed = once(example, 'close')
  let [printed, errors] = ['', '']
  example.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text))
  example.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text))
  const done = () => printed.match(/: done$/gm)?.length ?? 0
  const stored = async () => {
    const messages = []
    for await (const message of admin.messages.read('Jobs')) messages.push(message)
    return messages
  }

  await until(
    'jobs are done and the schedule has fired',
    async () => done() > 0 && (await stored()).some(job => job.schedule)
  )
  await master.stopRunning('SIGKILL')
  const killedAt = Date.now()
  assert.ok(done() < 2 * USERS, 'jobs were left')
  assert.deepEqual(await closed, [0, null], errors)

  assert.equal(done(), 2 * USERS)
  const messages = await until('the new master is read', stored)
  assert.equal(messages.filter(job => !job.schedule).length, 2 * USERS)
  const times = messages.flatMap(job => job.schedule?.dueAt ?? []).sort((a, b) => a - b)
  assert.deepEqual(
    times,
    times.map((_time, at) => times[0]! + at * 1_000)
  )
  assert.ok(times.at(-1)! > killedAt)
})
