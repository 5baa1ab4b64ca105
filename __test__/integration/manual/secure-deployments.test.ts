/** Runs the commands of the cluster's manual, the Compose files and the systemd unit as they are written. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { parse } from 'yaml'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import { ShellMachines } from '../helpers/shell-machines.js'

const skip = process.platform !== 'linux' && 'needs sh, and several loopback addresses'
const NODES = ['mq1', 'mq2', 'mq3']
const AS_ADMIN = '. /var/lib/rocketmq/security/client.env\n'
const SEND = 'rocketmq-native send -t Orders hello'

const read = (path: string): string => readFileSync(join(repositoryRoot(), path), 'utf8')
const blocksOf = (page: string): string[] =>
  [...read(`docs/operate/${page}`).matchAll(/^```sh\n(.*?)\n```/gms)].map(([, block]) => block!)

/** Neither a client without TLS gets in, nor one without a user. */
async function assertClosed(machines: ShellMachines, name: string): Promise<void> {
  const attempts = [
    ['unset ROCKETMQ_TLS ROCKETMQ_TLS_CA ROCKETMQ_TLS_SERVER_NAME', /TLS/],
    ['unset ROCKETMQ_ACCESS_KEY ROCKETMQ_SECRET_KEY', /is not signed/]
  ] as const
  for (const [step, cause] of attempts) {
    const stranger = machines.spawn(name, `${AS_ADMIN}${step}\n${SEND}`)
    assert.equal(await stranger.exited(), 1)
    assert.match(stranger.output, cause)
  }
}

describe('the commands for a cluster', { skip }, () => {
  it('give it TLS and users, also with a standby, a later node and an additional node set', async t => {
    await using machines = new ShellMachines()
    await machines.add(NODES)
    // The certificate does not name these.
    await machines.add(['mq4', 'mq5', 'mq6', 'dr1'], '127.0.0.2')
    const [create, start, check] = blocksOf('cluster.md') as [string, string, string]
    assert.match(await machines.run('mq1', create), /broker --peers \S+ --secrets rocketmq-secrets/)
    for (const name of ['', 'credentials.json', 'server.key', 'client.env'])
      assert.equal(statSync(machines.path(`rocketmq-secrets/${name}`)).mode & 0o077, 0, name)
    const nodes = await Promise.all(NODES.map(name => machines.serve(name, `exec ${start}`)))
    assert.match(nodes[0]!.output, /TLS enforcing, credentials required.*namesrvAddr.*tls: \{ ca: .*client\.env/s)
    assert.doesNotMatch(nodes[0]!.output, /[0-9a-f]{32}/)
    await machines.run('mq1', check)
    await machines.run('mq1', `. rocketmq-secrets/client.env\n${SEND}`)
    await assertClosed(machines, 'mq2')
    const ready = (name: string) => machines.run(name, `${AS_ADMIN}rocketmq-native ready ${name}:10911 --wait 1m`)

    await t.test('a node stays secure without the flag, and refuses the secrets of another cluster', async () => {
      await nodes[2]!.stop()
      await machines.run('mq1', `${create} --out other`)
      const confused = machines.spawn('mq3', `exec ${start.replace('rocketmq-secrets', 'other')}`)
      assert.equal(await confused.exited(), 1)
      assert.match(confused.output, /has other secrets than this node/)
      const { output } = await machines.serve(
        'mq3',
        `exec ${start.replace('--secrets rocketmq-secrets', '')} --gateway-port 0 --console-port 0`
      )
      await ready('mq3')
      // Its gateway and its console reach the cluster, and trust the certificate too.
      const login = (await machines.run('mq3', `${AS_ADMIN}echo $ROCKETMQ_ACCESS_KEY:$ROCKETMQ_SECRET_KEY`)).trim()
      const headers = { authorization: `Basic ${btoa(login)}` }
      const [page, gateway] = output.match(/http:\S+/g)!
      const request = { method: 'POST', body: 'x', headers }
      assert.equal((await fetch(`${gateway}/v1/topics/Orders/messages`, request)).status, 201)
      assert.match(await (await fetch(`${page}/api/topics`, { headers })).text(), /"Orders"/)
    })

    await t.test('a standby copies it', async () => {
      const standby = await machines.serve(
        'dr1',
        `exec ${blocksOf('second-site.md')[0]!.split('\n')[0]} --host 0.0.0.0`
      )
      await ready('dr1')
      await standby.stop()
    })

    await t.test('an additional node set joins it', async () => {
      const command = blocksOf('growth.md')[0]!.split('\n')[0]!.replace('--replica-groups 3', '')
      const set = await Promise.all(['mq4', 'mq5', 'mq6'].map(name => machines.serve(name, `exec ${command}`)))
      await ready('mq4')
      await Promise.all(set.map(node => node.kill()))
    })

    await t.test('later nodes become peers', async () => {
      await machines.add(['mq7', 'mq8'], '127.0.0.3')
      const lines = blocksOf('membership.md')[0]!.replaceAll('mq4', 'mq7').replaceAll('mq5', 'mq8').split('\n')
      await Promise.all(['mq7', 'mq8'].map(name => machines.serve(name, `exec ${lines[0]}`)))
      await machines.run('mq1', AS_ADMIN + lines[1])
      await ready('mq7')
    })
  })

  it('give a cluster that has users an administrator who can log in', async () => {
    await using machines = new ShellMachines()
    await machines.add(NODES)
    const [create, start, check] = blocksOf('cluster.md') as [string, string, string]
    for (let round = 0; round < 2; round++) {
      await machines.run('mq1', `rm -rf rocketmq-secrets */security\n${create}`)
      const nodes = await Promise.all(NODES.map(name => machines.serve(name, `exec ${start}`)))
      await machines.run('mq1', check)
      const users = await machines.run('mq1', `${AS_ADMIN}rocketmq-native users ls`)
      assert.equal(users.match(/^admin-/gm)?.length, round + 1, users)
      await Promise.all(nodes.map(node => node.stop()))
    }
  })

  it('renew its certificate one node at a time', async () => {
    await using machines = new ShellMachines()
    await machines.add(NODES)
    const [create, start, check] = blocksOf('cluster.md') as [string, string, string]
    await machines.run('mq1', create)
    const nodes = await Promise.all(NODES.map(name => machines.serve(name, `exec ${start}`)))
    await machines.run('mq1', check)
    const before = readFileSync(machines.path('mq1/security/server.pem'), 'utf8')
    const section = /^### Renew the certificate of.*?^### /ms.exec(read('docs/operate/security.md'))![0]
    for (const [, step] of section.matchAll(/```sh\n(.*?)```/gs)) {
      await machines.run('mq1', step!)
      for (const [index, name] of NODES.entries()) {
        await nodes[index]!.stop()
        nodes[index] = await machines.serve(name, `exec ${start}`)
        await machines.run(name, `. rocketmq-secrets/client.env\nrocketmq-native ready ${name}:10911 --wait 1m`)
      }
    }
    assert.ok(!readFileSync(machines.path('mq1/security/server.pem'), 'utf8').includes(before))
    await machines.run('mq1', AS_ADMIN + SEND)
  })

  it('do not let each node make up its own secrets, and never replace any', async () => {
    await using machines = new ShellMachines()
    await machines.add(NODES)
    const alone = machines.spawn('mq1', 'exec rocketmq-native broker --secure --peers mq1,mq2,mq3 --data /data')
    assert.equal(await alone.exited(), 1)
    assert.match(alone.output, /rocketmq-native secrets.*--secrets/)
    const script = 'rocketmq-native secrets mq1,mq2,mq3 >/dev/null; cat rocketmq-secrets/*'
    assert.equal(await machines.run('mq1', script), await machines.run('mq1', script))
  })
})

/** The script of a Compose file's command, with its variables unset. */
const scriptOf = (words: string[]): string =>
  (words.includes('-c') ? words.at(-1)! : words.join(' '))
    .replaceAll(/(?<!\$)\$\{\w+:-(.*?)\}/g, '$1')
    .replaceAll('$$', '$')

const ofImage = (): string => JSON.parse(/^CMD (.*)/m.exec(read('docker/Dockerfile'))![1]!).at(-1)

describe('the deployments', { skip }, () => {
  it('compose.cluster.yaml has healthy nodes with TLS and users', async () => {
    const { services } = parse(read('docker/compose.cluster.yaml'), { merge: true })
    await using machines = new ShellMachines()
    await machines.add(NODES)
    await machines.run('mq1', scriptOf(services.secrets.command))
    await Promise.all(NODES.map(name => machines.serve(name, scriptOf(services[name].command))))
    const check = scriptOf(services.mq1.healthcheck.test)
    await until('mq1 is healthy', async () => (await machines.spawn('mq1', check).exited()) === 0)
    await machines.run('mq1', AS_ADMIN + SEND)
    await assertClosed(machines, 'mq1')
  })

  it('compose.yaml has a broker with TLS and users, and a console with its password', async () => {
    const { services } = parse(read('docker/compose.yaml'))
    await using machines = new ShellMachines()
    await machines.add(['mq1'])
    await machines.serve('mq1', ofImage(), { ADVERTISE: '127.0.0.1', SECURITY: '' })
    await assertClosed(machines, 'mq1')
    const { output } = await machines.serve('mq1', scriptOf(services.console.command))
    const url = /http:\S+/.exec(output)![0]
    const password = (await machines.run('mq1', `${AS_ADMIN}echo $ROCKETMQ_SECRET_KEY`)).trim()
    assert.equal((await fetch(url)).status, 401)
    assert.equal((await fetch(url, { headers: { authorization: `Basic ${btoa(`admin:${password}`)}` } })).status, 200)
  })

  it('the image does not lock the clients of an open volume out', async () => {
    await using machines = new ShellMachines()
    // No machine has this address.
    await machines.add(['mq1'], '192.0.2.1')
    mkdirSync(machines.path('mq1/commitlog'), { recursive: true })
    const broker = machines.spawn('mq1', ofImage(), { ADVERTISE: '127.0.0.1' })
    assert.equal(await broker.exited(), 1)
    assert.match(broker.output, /--secure.*--allow-unsecured/)
  })

  it('the systemd unit has TLS and users', async () => {
    const command = /^ExecStart=\S+\/(.*)/m.exec(read('examples/deployment/rocketmq.service'))![1]!
    await using machines = new ShellMachines()
    await machines.add(['mq1'])
    await machines.serve('mq1', `exec ${command.replace(/--config \S+/, '')}`)
    await assertClosed(machines, 'mq1')
  })
})
