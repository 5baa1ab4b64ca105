/** The Helm chart, on a real control plane. Its pods run as processes: see `chart/pod-runner.ts`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { type TestContext, after, before, describe, it } from 'node:test'
import { parse } from 'yaml'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { until } from '../support/until.js'
import { ControlPlane } from './chart/control-plane.js'
import type { CronJob, Deployment, Service, StatefulSet } from './chart/objects.js'
import { PREVIOUS_RELEASE, PodRunner } from './chart/pod-runner.js'
import { CHART, ON_S3, PASSWORDS, Release } from './chart/release.js'

allowInFile(OUTAGE)

const on = { enabled: true }
const EVERYTHING = {
  image: { tag: 'other', pullSecrets: [{ name: 'registry' }] },
  extraArgs: ['--log-level=info'],
  extraEnv: [{ name: 'TZ', value: 'UTC' }],
  storage: { className: 'fast' },
  apply: { allowDeletions: true },
  nodeSelector: { disk: 'ssd' },
  tolerations: [{ key: 'brokers', operator: 'Exists' }],
  podLabels: { team: 'shop' },
  podAnnotations: { note: 'true' },
  monitoring: { podMonitor: on, alerts: { ...on, labels: { release: 'prometheus' } }, dashboard: on }
}
const ONE_NODE = { replicas: 1, replicaGroups: 1 }
const GENERATED = { tls: { existingSecret: '' }, auth: { existingSecret: '' } }
const OPEN = { ...GENERATED, allowUnsecured: true, apply: { declaration: { users: null } } }
const RESTORING = {
  backup: { ...ON_S3.backup, serviceAccountName: 'backups', extraEnv: [{ name: 'TZ', value: 'UTC' }] },
  restore: { enabled: true, snapshot: '2026-03-01 12:00' }
}
const ON_CLAIM = { location: 'mq', existingClaim: 'backups', schedule: '0 3 * * *' }
const EXPOSED = { tunnel: on, outside: { domain: 'mq.example' } }
const HTTPS_GATEWAY = { ...on, tls: { existingSecret: 'web' }, origins: ['https://shop.example'] }
const QUICK = { replicaGroups: 1, drainTimeoutSeconds: 5 }

const withPassword = (password: unknown) => ({ apply: { declaration: { users: { other: { password } } } } })
const chartFile = (name: string): string => readFileSync(join(CHART, name), 'utf8')

/** Stands in for a definition of the Prometheus Operator, and accepts any fields. */
function definitionOf(kind: string): object {
  const [group, plural] = ['monitoring.coreos.com', `${kind.toLowerCase()}s`]
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  return {
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural }, versions }
  }
}

describe('the Helm chart', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let plane: ControlPlane
  let runner: PodRunner

  before(async () => {
    plane = new ControlPlane()
    runner = new PodRunner(plane)
    await plane.start()
    await runner.start()
    for (const kind of ['PodMonitor', 'PrometheusRule']) {
      await plane.send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', definitionOf(kind))
      await until(`${kind} is served`, () => plane.get(`/apis/monitoring.coreos.com/v1/${kind.toLowerCase()}s`))
    }
  })
  after(async () => {
    await runner[Symbol.asyncDispose]()
    await plane[Symbol.asyncDispose]()
  })

  const evict = (name: string) =>
    plane.send('POST', `/api/v1/namespaces/three/pods/${name}/eviction`, {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name }
    })
  const budget = () =>
    plane.get<{ status: { currentHealthy: number } }>('/apis/policy/v1/namespaces/three/poddisruptionbudgets/mq')

  async function prepare(t: TestContext, namespace: string): Promise<Release> {
    const release = await Release.prepare(plane, runner, namespace)
    t.after(async () => {
      // That saves the time of their drain.
      await Promise.all(release.runs('broker').map(run => run.process.kill()))
      await release.uninstall()
      assert.deepEqual(runner.errors.splice(0), [])
    })
    return release
  }

  it('passes helm lint, and has the version of the package', async () => {
    await plane.helm('lint', '--strict', CHART, '--set', 'image.repository=registry.example/rocketmq-native')
    const { version } = JSON.parse(readFileSync(join(repositoryRoot(), 'package.json'), 'utf8'))
    const chart = parse(chartFile('Chart.yaml'))
    assert.deepEqual([chart.version, chart.appVersion], [version, version])
  })

  it('renders what the API server accepts with strict validation, at the level restricted', async t => {
    const release = await prepare(t, 'strict')
    const others = {
      ...RESTORING,
      replicaGroups: 8,
      antiAffinity: { mode: 'preferred' },
      priorityClassName: 'high',
      fullnameOverride: 'a'.repeat(52),
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null }
    }
    const openOnClaim = { ...OPEN, ...ONE_NODE, backup: ON_CLAIM, restore: on }
    const balancer = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', loadBalancerSourceRanges: ['10.0.0.0/8'] }
    const services = [
      { ...others, ...EXPOSED, gateway: HTTPS_GATEWAY, ipFamily: 'IPv6' },
      { ...OPEN, gateway: { ...on, replicas: null, tls: null, service: null, hostNames: null, resources: null } },
      { tunnel: { ...on, service: { type: 'NodePort', nodePort: 30_876, annotations: { note: 'true' } } } },
      { ...OPEN, tunnel: { ...on, service: balancer }, outside: { ...EXPOSED.outside, service: balancer } }
    ]
    // `helm upgrade --reuse-values` passes none of the values that an earlier chart did not have.
    const reused = {
      allowUnsecured: null,
      gateway: null,
      upgrade: null,
      tunnel: null,
      outside: null,
      ipFamily: null,
      platformAssignsIds: null
    }
    for (const values of [
      EVERYTHING,
      { ...EVERYTHING, ...ONE_NODE },
      GENERATED,
      OPEN,
      others,
      openOnClaim,
      reused,
      ...services
    ])
      await release.validate(await release.template(values))

    const escalating = await release.template({ securityContext: { allowPrivilegeEscalation: true } })
    await assert.rejects(release.validate(escalating), /would violate PodSecurity/)
    const misspelt = await release.template({ podSecurityContext: { seccompProfile: { typ: 'x' } } })
    await assert.rejects(release.validate(misspelt), /seccompProfile\.typ/)
  })

  it('refuses values that are misspelt or unsupported, and passwords outside Secrets', async t => {
    const release = await prepare(t, 'values')
    const refused: [object, RegExp][] = [
      [{ replicaCount: 3 }, /replicaCount/],
      [{ tls: { existingSecrets: 'mq-tls' } }, /existingSecrets/],
      [{ resources: { limit: { memory: '1Gi' } } }, /limit/],
      [{ apply: { declaration: { topic: {} } } }, /topic/],
      [{ replicas: 2 }, /replicas/],
      [{ replicas: 1, replicaGroups: 2 }, /needs replicas: 3/],
      [{ image: { repository: '' } }, /set image\.repository/],
      [{ fullnameOverride: 'mq.shop' }, /cannot name a Service/],
      [{ config: { listenPort: 1 } }, /config\.listenPort cannot be set/],
      [{ config: { brokerName: 'a\nlistenPort=1' } }, /brokerName/],
      [{ config: { namesrvCredentials: '{}' } }, /password into a ConfigMap/],
      [{ auth: { nodesUser: 'admin' } }, /must differ/],
      [{ ...GENERATED, allowUnsecured: true }, /set auth\.existingSecret/],
      [{ ...GENERATED, backup: ON_CLAIM, restore: on }, /needs those in auth\.existingSecret/],
      [{ apply: { file: 'topics: {}' } }, /either apply\.declaration or apply\.file/],
      [{ backup: { schedule: '@daily' } }, /needs backup\.location/],
      [{ backup: { ...ON_CLAIM, existingClaim: '' } }, /needs backup\.existingClaim/],
      [{ backup: { ...ON_CLAIM, location: '../data' } }, /location/],
      [{ backup: { ...ON_CLAIM, keep: '14' } }, /keep/],
      [{ backup: { ...ON_CLAIM, schedule: '0 3 * * 0' } }, /set config\.backupMaxAgeHours/],
      [{ restore: on }, /needs backup\.location or restore\.location/],
      [{ backup: ON_CLAIM, restore: { snapshot: '2026-03-01' } }, /need restore\.enabled/],
      [{ ...OPEN, ...EXPOSED }, /would give everybody full access/],
      [{ tunnel: { ...on, service: { nodePort: 30_876 } } }, /needs the type NodePort/],
      [{ ...OPEN, gateway: { ...on, service: { type: 'LoadBalancer' } } }, /would give everybody full access/],
      [{ gateway: { origins: ['shop.example'] } }, /origins/],
      [{ gateway: { ...HTTPS_GATEWAY, hostNames: ['mq.example'] } }, /hostNames has no effect/],
      [{ outside: { domain: 'mq.example:10911' } }, /domain/],
      [withPassword('in the open'), /password of user other/],
      [withPassword({ env: 'WITHOUT_SECRET' }), /password of user other/]
    ]
    for (const [values, message] of refused)
      await assert.rejects(release.template(values), ({ stderr }: { stderr: string }) => message.test(stderr))
  })

  it('passes on settings, a declaration file, the alerts and the dashboard unchanged, also from its package', async () => {
    const file = '# Of the shop\ntopics:\n  Orders: { retentionMs: null }\n'
    const values = {
      image: { repository: 'registry.example/rocketmq-native' },
      config: { maxMessageSize: 8_388_608, autoCreateTopicEnable: false },
      monitoring: EVERYTHING.monitoring
    }
    const path = plane.file('packaged.json', values)
    const archive = /\S+\.tgz/.exec(await plane.helm('package', CHART, '-d', join(path, '..')))![0]
    const flags = ['-f', path, '--set-file', `apply.file=${plane.file('cluster.yaml', file)}`]
    const text = await plane.helm('template', 'mq', archive, ...flags)
    const objects = text.split(/^---$/m).flatMap(each => parse(each) ?? [])
    const data = Object.assign({}, ...objects.map(each => each.data))
    assert.match(data['broker.conf'], /^autoCreateTopicEnable=false$.*^maxMessageSize=8388608$/ms)
    assert.equal(data['declaration.yaml'], file)
    assert.deepEqual(JSON.parse(data['rocketmq-native.json']), JSON.parse(chartFile('files/grafana-board.json')))
    assert.deepEqual(objects.find(each => each.kind === 'PrometheusRule').spec, parse(chartFile('files/alerts.yaml')))
  })

  it('works as a subchart, and refuses a section of the declaration that Helm has emptied', async () => {
    using parent = new TemporaryDirectory()
    cpSync(CHART, join(parent.path, 'charts/rocketmq-native'), { recursive: true })
    const dependencies = [{ name: 'rocketmq-native', version: '*', alias: 'mq', condition: 'mq.enabled' }]
    const chart = { apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }
    writeFileSync(join(parent.path, 'Chart.yaml'), JSON.stringify(chart))
    const render = (values: object) => {
      const mq = { enabled: true, image: { repository: 'registry.example/rocketmq-native' }, ...values }
      writeFileSync(join(parent.path, 'values.yaml'), JSON.stringify({ global: { team: 'shop' }, mq }))
      return plane.helm('template', 'shop', parent.path)
    }
    assert.doesNotMatch(await render({ enabled: false }), /StatefulSet/)
    assert.match(await render({ apply: { declaration: { topics: { Orders: {} } } } }), /declaration\.yaml: .*Orders/)
    assert.match(await render({ apply: { file: 'topics: { Orders: null }' } }), /declaration\.yaml: .*Orders: null/)
    assert.match(await render({}), /runAsUser/)
    assert.doesNotMatch(await render({ platformAssignsIds: true }), /runAsUser|runAsGroup|fsGroup\b/)
    // Helm 3 keeps the null.
    const outcome = await render({ apply: { declaration: { topics: { Orders: null } } } }).catch(String)
    assert.match(outcome, /apply\.declaration\.topics is empty|declaration\.yaml: .*Orders: null/)
  })

  it('gives the keys of the backups to the backup and the restore, and not to the broker', async t => {
    const release = await prepare(t, 'keys')
    const objects = await release.template(RESTORING)
    const { spec: cron } = objects.find(({ kind }) => kind === 'CronJob') as CronJob
    const job = cron.jobTemplate.spec.template.spec
    const node = (objects.find(({ kind }) => kind === 'StatefulSet') as StatefulSet).spec.template.spec
    assert.deepEqual(
      [cron.concurrencyPolicy, job.serviceAccountName, node.serviceAccountName],
      ['Forbid', 'backups', 'backups']
    )
    for (const { args, env, envFrom } of [job.containers[0]!, node.initContainers![0]!]) {
      assert.equal(args[0], 's3://company-backups/mq')
      assert.deepEqual(envFrom, [{ secretRef: { name: 'mq-s3' } }])
      assert.match(JSON.stringify(env), /ROCKETMQ_BACKUP_KEY.*mq-backup-key.*AWS_REGION.*eu-central-1/)
    }
    assert.doesNotMatch(JSON.stringify(node.containers), /mq-s3|mq-backup-key/)

    const weekly = { backup: { ...ON_CLAIM, schedule: '@weekly' }, config: { backupMaxAgeHours: 170 } }
    const limitsOf = async (values: object) =>
      JSON.stringify(await release.template(values)).match(/(?<=backupMaxAgeHours=)\d+/g)
    assert.deepEqual([await limitsOf({}), await limitsOf(ON_S3), await limitsOf(weekly)], [null, ['26'], ['170']])
  })

  it("gives the gateway its Service's names or its certificate, and the nodes' CA, but no password", async t => {
    const release = await prepare(t, 'gateway')
    const deploymentOf = async (gateway: object) =>
      (await release.template({ gateway })).find((each): each is Deployment => each.kind === 'Deployment')?.spec
    assert.equal(await deploymentOf({}), undefined)

    const plain = (await deploymentOf({ ...on, hostNames: ['mq.example'] }))!
    const { args, env } = plain.template.spec.containers[0]!
    const names = ['', '.gateway', '.gateway.svc', '.gateway.svc.cluster.local'].map(end => `mq-gateway${end}`)
    assert.equal(plain.replicas, 2)
    assert.deepEqual(
      args.slice(1),
      [...names, 'mq.example'].map(name => `--gateway-host-name=${name}`)
    )
    assert.deepEqual(
      env.map(({ name }) => name),
      ['NAMESRV_ADDR', 'ROCKETMQ_TLS_CA']
    )
    assert.doesNotMatch(JSON.stringify(plain), /mq-auth|tls\.key/)

    const secured = JSON.stringify(await deploymentOf(HTTPS_GATEWAY))
    assert.match(secured, /--gateway-cert=.*--gateway-origin=https:\/\/shop\.example.*"HTTPS".*"secretName":"web"/)
  })

  it('takes backups on a schedule, and starts from one only when all data is gone', async t => {
    const release = await prepare(t, 'backups')
    const stringData = { 'backup-key': await release.run(undefined, 'backup-key') }
    await plane.send('POST', '/api/v1/namespaces/backups/secrets', { metadata: { name: 'key' }, stringData })
    const backup = { ...ON_CLAIM, encryption: { existingSecret: 'key' } }
    const values = { replicaGroups: 2, backup, drainTimeoutSeconds: 1 }
    const cronJob = '/apis/batch/v1/namespaces/backups/cronjobs/mq-backup'
    const lastRestore = (pod: string) => release.runs('restore').findLast(run => run.pod === pod)!.process
    const backUp = async (name: string) => {
      const { jobTemplate } = (await plane.get<CronJob>(cronJob)).spec
      const job = { metadata: { name }, spec: { ...jobTemplate.spec, backoffLimit: 0 } }
      await plane.send('POST', '/apis/batch/v1/namespaces/backups/jobs', job)
      return (await until('it runs', () => release.runs('backup').find(({ pod }) => pod.startsWith(name)))).process
    }
    const loseVolume = async (pod: string) => {
      await release
        .runs('broker')
        .findLast(run => run.pod === pod)!
        .process.kill()
      rmSync(runner.volume('backups', `data-${pod}`), { recursive: true })
    }
    const replace = async (pod: string) => {
      const started = release.runs('broker').length
      await plane.send('DELETE', `/api/v1/namespaces/backups/pods/${pod}`)
      await until(`${pod} runs again`, () => release.runs('broker').length > started, { timeoutMs: 150_000 })
      await release.run('admin', 'ready', runner.withPorts(`${pod}.mq.backups.svc.cluster.local:10911`), '--wait=2m')
    }

    await t.test('the CronJob takes an encrypted backup as the administrator', async () => {
      await release.deploy(values, '--wait')
      await release.run('shop', 'send', '-t', 'Orders', 'saved')
      await plane.send('PATCH', cronJob, { spec: { schedule: '* * * * *' } })
      const { process } = await until('it runs', () => release.runs('backup')[0], { timeoutMs: 150_000 })
      assert.equal(await process.exited(), 0, process.output)
      assert.match(await release.run('admin', 'doctor'), /broker-b was last backed up/)
      const location = join(runner.volume('backups', 'backups'), 'mq')
      await release.start(undefined, 'restore', location, '--verify').failsWith(/key/)
    })

    await t.test('a new release starts from it, and no backup is taken before that', async () => {
      for (const pod of ['mq-0', 'mq-1', 'mq-2']) await loseVolume(pod)
      await release.uninstall()
      runner.held.add('mq-2')
      await release.deploy({ ...values, restore: on }, '--no-hooks')
      for (const pod of ['mq-0', 'mq-1'])
        await until(`${pod} waits`, () => /waiting.*mq-2/s.test(lastRestore(pod).output))
      const early = await backUp('early')
      assert.equal(await early.exited(), 1, early.output)

      runner.held.clear()
      await release.untilReady(3)
      await release.run('shop', 'send', '-t', 'Orders', 'after the restore')
      await release.receives('saved', 'after the restore')
      assert.ok(existsSync(join(runner.volume('backups', 'data-mq-2'), 'group-b', 'restored.conf')))
      const next = await backUp('next')
      assert.equal(await next.exited(), 0, next.output)
      assert.doesNotMatch(next.output, /warning/)
    })

    await t.test('a restart and a replaced volume restore nothing, and need no backup', async () => {
      rmSync(runner.volume('backups', 'backups'), { recursive: true })
      await replace('mq-1')
      assert.match(lastRestore('mq-1').output, /has data/)
      await loseVolume('mq-0')
      await replace('mq-0')
      assert.match(lastRestore('mq-0').output, /copies from its peers/)
      await release.receives('saved', 'after the restore')
    })
  })

  it('runs three nodes with TLS and users', async t => {
    const release = await prepare(t, 'three')
    runner.isFull = true
    const waits = until('the Job waits', () => release.runs('wait')[0]?.process.output.includes('waiting'))
    await Promise.all([release.deploy(EVERYTHING), waits.finally(() => (runner.isFull = false))])
    await release.untilReady(3)

    await t.test('the Job waits for them, and declares a user who may send and consume, and no more', async () => {
      assert.equal(release.runs('apply').length, 1)
      await release.run('shop', 'send', '-t', 'Orders', 'first')
      await release.receives('first')
      await release.start('shop', 'users').failsWith(/permission/)
      await release.start(undefined, 'send', '-t', 'Orders', 'x').failsWith(/TLS/)
      const manifests = await plane.helm('get', 'all', 'mq', '-n', 'three')
      for (const password of Object.values(PASSWORDS)) assert.ok(!manifests.includes(password))
    })

    await t.test('every port of the Service is open', async () => {
      const { ports } = (await plane.get<Service>('/api/v1/namespaces/three/services/mq')).spec
      assert.equal(ports.length, 2 + 3 * 4)
      for (const { port } of ports) {
        const socket = connect(Number(runner.withPorts(String(port))), runner.addresses.get('three/mq-1'))
        await once(socket, 'connect')
        socket.destroy()
      }
    })

    await t.test('an upgrade of the declaration restarts no node', async () => {
      await release.deploy({ ...EVERYTHING, apply: { declaration: { topics: { Invoices: null } } } }, '--wait')
      assert.match(await release.run('admin', 'topics'), /Invoices/)
      assert.equal(release.runs('broker').length, 3)
    })

    await t.test('an upgrade of a setting drains and replaces one node at a time, and no send fails', async () => {
      await release.underLoad(async () => {
        await release.deploy({ ...EVERYTHING, config: { fileReservedTime: 96 } }, '--wait')
        assert.deepEqual((await release.untilStarted(6)).slice(3), ['mq-2', 'mq-1', 'mq-0'])
      })
      for (const { process } of release.runs('broker').slice(0, 3))
        assert.equal(await process.exited(), 0, process.output)
      assert.match(await release.run('admin', 'config', '-b', 'broker-a', 'fileReservedTime'), /96/)
    })

    await t.test('while one pod is evicted, the budget keeps the other two', async () => {
      runner.isFull = true
      try {
        await until('mq-0 is evicted', () => evict('mq-0'))
        await assert.rejects(evict('mq-1'), /429.*disruption budget/s)
        await until('it has stopped', () => !release.runs('broker').at(-1)!.process.running, { timeoutMs: 150_000 })
        await release.run('shop', 'send', '-t', 'Orders', 'meanwhile')
        assert.equal((await budget()).status.currentHealthy, 2)
        await assert.rejects(evict('mq-1'), /429.*disruption budget/s)
      } finally {
        runner.isFull = false
      }
      await release.untilReady(3)
    })

    await t.test('fewer nodes or replica groups are refused', async () => {
      await assert.rejects(release.deploy(ONE_NODE), /replicas cannot change from 3 to 1/)
      await assert.rejects(release.validate(await release.template(ONE_NODE)), /422.*statefulsets\/mq.*Forbidden/s)
      await assert.rejects(release.deploy({ replicaGroups: 2 }), /cannot be lowered from 3 to 2/)
      await assert.rejects(release.preSync(ONE_NODE), /replicas cannot change from 3 to 1/)
      await assert.rejects(release.preSync({ replicaGroups: 2 }), /cannot be lowered from 3 to 2/)
    })
  })

  it('generates its Secrets, and keeps them through an upgrade and a new installation', async t => {
    const release = await prepare(t, 'generated')
    const values = { ...GENERATED, ...QUICK }
    await release.deploy(values, '--wait')
    const env = await release.administratorOfNotes()
    const send = async (body: string, given = env) => {
      await using command = release.startWith(given, undefined, 'send', '-t', 'Orders', body)
      assert.equal(await command.exited(), 0, command.stderr)
    }
    await send('first')
    await assert.rejects(send('without TLS', {}), /TLS/)
    await assert.rejects(send('without a user', { ROCKETMQ_TLS_CA: env['ROCKETMQ_TLS_CA'] }), /credentials|authenticat/)
    await assert.rejects(release.validate(await release.template(values)), /immutable/)

    await release.deploy(values, '--wait')
    await Promise.all(release.runs('broker').map(run => run.process.kill()))
    await release.uninstall()
    await release.deploy(values, '--wait')
    await send('second')
  })

  it('fails no send in upgrades that go wrong', async t => {
    const release = await prepare(t, 'wrong')
    const values = { ...QUICK, upgrade: { waitSeconds: 1 } }
    // The first sync of Argo CD has nothing to check.
    await release.preSync(values)
    await release.deploy(values, '--wait')

    await t.test('an image that never starts stops the upgrade, and a rollback undoes it', () =>
      release.underLoad(async () => {
        const missing = { ...values, image: { tag: 'missing' } }
        await assert.rejects(release.deploy(missing, '--timeout=5s'), /pre-upgrade/)
        assert.ok(release.runs('broker').every(({ process }) => process.running))

        await release.deploy(missing, '--no-hooks')
        await until('mq-2 has that image', async () =>
          (await release.pod('mq-2')).spec.containers[0]!.image.endsWith('missing')
        )
        await assert.rejects(release.preSync(values), /not ready: mq-2\./)
        await plane.helm('rollback', 'mq', '1', '-n', 'wrong', '--wait')
        assert.deepEqual((await release.untilStarted(4)).slice(3), ['mq-2'])
      })
    )

    await t.test('an upgrade while a pod is down is refused, and a repair replaces only that pod', () =>
      release.underLoad(async () => {
        const changed = { ...values, config: { fileReservedTime: 96 } }
        runner.held.add('mq-0')
        try {
          await release.replace('mq-0')
          await assert.rejects(release.deploy(changed), /pre-upgrade.*not ready: mq-0\./s)
          await release.deploy({ ...changed, upgrade: { repair: true } })
          await release.replace('mq-0')
        } finally {
          runner.held.clear()
        }
        assert.deepEqual((await release.untilStarted(5)).slice(4), ['mq-0'])
        await release.deploy(changed, '--wait')
        assert.deepEqual((await release.untilStarted(7)).slice(5), ['mq-2', 'mq-1'])
      })
    )
  })

  const needsPrevious = { skip: PREVIOUS_RELEASE === undefined && 'PREVIOUS_RELEASE is not set' }
  it('upgrades the previous release one pod at a time', needsPrevious, async t => {
    const release = await prepare(t, 'previous')
    release.chart = join(PREVIOUS_RELEASE!, 'examples/deployment/chart')
    await release.deploy({ ...QUICK, image: { tag: 'previous' } }, '--wait')
    release.chart = CHART
    await release.underLoad(async () => {
      await release.deploy(QUICK, '--wait')
      assert.deepEqual((await release.untilStarted(6)).slice(3), ['mq-2', 'mq-1', 'mq-0'])
    })

    // The chart of 0.6.0 leaves this partition when it has replaced the pods of 0.5.0.
    const partition = { spec: { updateStrategy: { rollingUpdate: { partition: 0 } } } }
    await plane.send('PATCH', '/apis/apps/v1/namespaces/previous/statefulsets/mq', partition)
    await release.deploy({ ...QUICK, upgrade: { repair: true } })
    await release.deploy(QUICK)
    assert.deepEqual(await release.updateStrategy(), { type: 'RollingUpdate' })
  })

  it('upgrades an open release of the previous chart only with allowUnsecured', needsPrevious, async t => {
    const release = await prepare(t, 'was-open')
    const { allowUnsecured: _, ...asBefore } = { ...OPEN, ...QUICK }
    release.chart = join(PREVIOUS_RELEASE!, 'examples/deployment/chart')
    await release.deploy({ ...asBefore, image: { tag: 'previous' } }, '--wait')
    release.chart = CHART
    await assert.rejects(release.deploy(asBefore), /allowUnsecured: true/)
    await assert.rejects(release.preSync(asBefore), /allowUnsecured: true/)
    await release.deploy({ ...OPEN, ...QUICK }, '--wait')
    await release.untilStarted(6)
    await release.run(undefined, 'send', '-t', 'Orders', 'still open')
  })

  it('refuses to upgrade pods that probe /ready, as those before 0.6.0 do', async t => {
    const release = await prepare(t, 'too-old')
    using oldChart = new TemporaryDirectory()
    cpSync(CHART, oldChart.path, { recursive: true })
    const template = join(oldChart.path, 'templates/statefulset.yaml')
    writeFileSync(template, readFileSync(template, 'utf8').replace('path: /in-sync', 'path: /ready'))
    release.chart = oldChart.path
    await release.deploy(QUICK, '--wait')

    release.chart = CHART
    await assert.rejects(release.deploy(QUICK), /pre-upgrade.*Upgrade to the chart and image of 0\.6\.0 first/s)
    assert.ok(release.runs('broker').every(({ process }) => process.running))
  })

  it('serves clients outside through its Services', async t => {
    const release = await prepare(t, 'exposed')
    await release.deploy({ ...QUICK, ...EXPOSED }, '--wait')
    // The pods' names do not resolve with this DNS.
    using names = new TemporaryDirectory()
    const send = async (...words: string[]) => {
      await using command = release.startWith({ POD_NAMES: names.path }, 'shop', 'send', '-t', 'Orders', ...words)
      assert.equal(await command.exited(), 0, command.stderr)
    }

    const entry = `${runner.addresses.get('exposed/mq-2')}:${await release.nameServerPort('mq-tunnel')}`
    await send('-n', entry, '--tunnel', 'through the tunnel')

    for (const pod of ['mq-0', 'mq-1', 'mq-2']) {
      const { metadata, spec } = await release.service(`${pod}-outside`)
      const name = metadata.annotations!['external-dns.alpha.kubernetes.io/hostname']!
      assert.equal(metadata.annotations!['external-dns.kubernetes.io/hostname'], name)
      const address = runner.addresses.get(`exposed/${spec.selector['statefulset.kubernetes.io/pod-name']}`)!
      writeFileSync(join(names.path, name), address)
    }
    await send('-n', `mq-1.mq.example:${await release.nameServerPort('mq-1-outside')}`, 'by its outside address')
    await release.receives('through the tunnel', 'by its outside address')
  })

  it('runs a node with IPv6 alone', async t => {
    const release = await prepare(t, 'six')
    await release.deploy({ ...ONE_NODE, ipFamily: 'IPv6' }, '--wait')
    assert.equal(runner.addresses.get('six/mq-0'), '::1')
    await release.run('shop', 'send', '-t', 'Orders', 'first')
    await release.receives('first')
  })

  it('runs one node, whose messages and users survive an upgrade, and the way to three nodes and back', async t => {
    const release = await prepare(t, 'one')
    await release.deploy({ ...ONE_NODE, monitoring: EVERYTHING.monitoring })
    await release.run('shop', 'send', '-t', 'Orders', 'first')
    await release.deploy({ ...ONE_NODE, config: { fileReservedTime: 96 } }, '--wait')
    await until('it is replaced', () => release.runs('broker').length === 2)
    await release.untilReady(1)
    const { process: stopped } = release.runs('broker')[0]!
    assert.equal(await stopped.exited(), 0, stopped.output)
    await release.run('shop', 'send', '-t', 'Orders', 'second')

    await assert.rejects(release.deploy(), /replicas cannot change from 1 to 3/)
    await release.uninstall()
    await release.deploy({ replicaGroups: 1 }, '--wait')
    await release.run('shop', 'send', '-t', 'Orders', 'third')

    await release.uninstall()
    await assert.rejects(release.deploy(ONE_NODE), /data-mq-1 is left of three nodes/)
    await assert.rejects(release.preSync(ONE_NODE), /data-mq-1 is left of three nodes/)
    const claims = '/api/v1/namespaces/one/persistentvolumeclaims'
    for (const name of ['data-mq-1', 'data-mq-2']) await plane.send('DELETE', `${claims}/${name}`)
    await until('one claim is left', async () => (await plane.get<{ items: [] }>(claims)).items.length < 2)
    await release.deploy(ONE_NODE)
    await release.run('shop', 'send', '-t', 'Orders', 'fourth')
    await release.receives('first', 'second', 'third', 'fourth')
  })

  it('turns on TLS and users of three nodes when their pods are deleted together, and adds replica groups', async t => {
    const release = await prepare(t, 'open')
    await release.deploy({ ...OPEN, replicaGroups: 1 })
    await release.run(undefined, 'send', '-t', 'Orders', 'first')
    await release.deploy({ replicaGroups: 1 }, '--no-hooks')
    await plane.send('DELETE', '/api/v1/namespaces/open/pods?labelSelector=app.kubernetes.io/component=broker')
    await release.deploy({ replicaGroups: 1 }, '--wait')
    await release.deploy({ replicaGroups: 3 }, '--wait')
    await until('the last group serves', async () => (await release.run('admin', 'cluster')).includes('broker-c'))
    await release.receives('first')
  })
})
