/** The example with SQLite, while its processes are killed. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { type Cli, spawnCli } from '../../support/cli.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const COUNT = 20_000

it('has each row exactly once after kills of the sink, the source and the broker', async () => {
  using directory = new TemporaryDirectory()
  await using stack = new AsyncDisposableStack()
  const nameServerPort = await freePort()
  const ports = ['--name-server-port', `${nameServerPort}`, '--port', `${await freePort()}`]
  const file = join(directory.path, 'readings.db')
  const env = { ...process.env, NAMESRV_ADDR: `127.0.0.1:${nameServerPort}` }

  async function startBroker(): Promise<Cli> {
    const broker = stack.use(spawnCli(['broker', '--data', join(directory.path, 'data'), ...ports]))
    await broker.untilServing()
    return broker
  }
  function run(role: string): OwnedProcess {
    const words = ['--import', 'tsx', 'examples/sqlite-sink/main.mts', role, file]
    return stack.adopt(new OwnedProcess(process.execPath, words, { cwd: repositoryRoot(), env }), each => each.kill())
  }

  using db = new DatabaseSync(file, { timeout: 5_000 })
  db.exec('pragma journal_mode = wal; create table readings (id integer not null, celsius real not null)')
  const counts = db.prepare('select count(*) as total, count(distinct id) as different from readings')
  const written = (): number => counts.get()!['total'] as number
  const untilMore = (before = written()) => until('rows are written', () => written() > before, { everyMs: 2 })

  let broker = await startBroker()
  let sink = run('sink')
  let source = run('source')
  await untilMore()
  await Promise.all([source.kill(), sink.kill()])
  assert.ok(written() < COUNT)

  sink = run('sink')
  source = run('source')
  await untilMore()
  await broker.interrupt('SIGKILL')
  await source.kill()
  broker = await startBroker()

  source = run('source')
  assert.equal(await source.exited(), 0, source.output)
  assert.equal(await sink.exited(), 0, sink.output)
  assert.deepEqual({ ...counts.get() }, { total: COUNT, different: COUNT })
})
