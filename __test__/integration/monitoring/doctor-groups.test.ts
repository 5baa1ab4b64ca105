/** What `doctor` says of groups that it was not asked about. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, PushConsumer, type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { cli, succeeds } from '../../support/cli.js'
import { until } from '../../support/until.js'

/** Longer than any test may take, so a run that waits for it fails. */
const NO_WAIT = ['--seconds', '3600']

function run({ nameServerAddress }: Server, ...words: string[]) {
  return succeeds([...words, '-n', nameServerAddress])
}

it('doctor warns of a stopped group with waiting messages at once, and passes idle groups', async () => {
  await using server = await startServer()
  for (const topic of ['Orders', 'Quiet']) await run(server, 'send', '-t', topic, 'first')
  // Earlier releases of `consume` left the last group behind.
  for (const [topic, group] of [
    ['Orders', 'billing'],
    ['Quiet', 'idle'],
    ['Orders', 'rocketmq-native-cli']
  ])
    await run(server, 'consume', '-t', topic!, '-g', group!, '--from-first', '--count', '1')
  await run(server, 'send', '-t', 'Orders', '--count', '8', 'later')

  const { stdout } = await run(server, 'doctor', ...NO_WAIT)
  assert.match(
    stdout,
    /^ok +no problem in 2 consumer groups\nwarning group billing has no connected members, and 8 messages waiting\n +-> start its consumers\n\n/m
  )
  await using named = cli('doctor', '-n', server.nameServerAddress, '-g', 'billing', '--seconds', '1')
  assert.equal(await named.exited(), 1)
})

it('doctor watches a group with an old message, and finds it stuck', async () => {
  const clock = new VirtualClock()
  await using server = await startServer({ clock })
  await run(server, 'send', '-t', 'Orders', 'first')
  await clock.advance(120_000)
  await using consumer = new PushConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: 'billing' })
  let finish: (() => void) | undefined
  consumer.subscribe('Orders', '*', () => new Promise<void>(resolve => (finish = resolve)))
  await consumer.start()
  await until('the handler hangs', () => finish !== undefined)
  await using doctor = cli('doctor', '-n', server.nameServerAddress, '--seconds', '1')
  await doctor.exited()
  finish!()
  assert.match(
    doctor.stdout,
    /^warning group billing has 1 message waiting, and is stuck at a message older than 1 min/m
  )
})

it('doctor tells a user who may not read groups that it has not checked them', async () => {
  const credentials = { accessKey: 'admin', secretKey: 'the-secret-of-admin' }
  await using server = await startServer({ auth: { admin: credentials } })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials })
  await admin.start()
  await admin.groups.create('billing')
  await admin.access.createUser('guest', { password: 'the-secret-of-guest' })
  await admin.access.allow('User:guest', [{ resource: 'Cluster:*', actions: ['Get', 'List'], decision: 'Allow' }])
  const { stdout } = await run(server, 'doctor', '--access-key', 'guest', '--secret-key', 'the-secret-of-guest')
  assert.match(stdout, /^warning not all consumer groups were checked: .*permission.*\n +-> .* doctor -g <group>/m)
})
