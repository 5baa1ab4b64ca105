/** The Helm chart, on a real control plane. Its pods run as processes: see `chart/pod-runner.ts`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { type TestContext, after, before, describe, it } from 'node:test'
import { parse } from 'yaml'
import { repositoryRoot } from '../interop/helpers/repository.js'
import { until } from '../interop/helpers/until.js'
import { ControlPlane } from './chart/control-plane.js'
import type { CronJob, Service, StatefulSet } from './chart/objects.js'
import { PodRunner } from './chart/pod-runner.js'
import { CHART, ON_S3, PASSWORDS, Release } from './chart/release.js'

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
const OPEN = { tls: { existingSecret: '' }, auth: { existingSecret: '' }, apply: { declaration: { users: null } } }
const RESTORING = {
  backup: { ...ON_S3.backup, serviceAccountName: 'backups', extraEnv: [{ name: 'TZ', value: 'UTC' }] },
  restore: { enabled: true, snapshot: '2026-03-01 12:00' }
}
const ON_CLAIM = { location: 'mq', existingClaim: 'backups', schedule: '0 3 * * *' }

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
    const { version } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8'))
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
    for (const values of [EVERYTHING, { ...EVERYTHING, ...ONE_NODE }, OPEN, others, openOnClaim])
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
      [{ auth: { existingSecret: '' } }, /set auth\.existingSecret/],
      [{ apply: { file: 'topics: {}' } }, /either apply\.declaration or apply\.file/],
      [{ backup: { schedule: '@daily' } }, /needs backup\.location/],
      [{ backup: { ...ON_CLAIM, existingClaim: '' } }, /needs backup\.existingClaim/],
      [{ backup: { ...ON_CLAIM, location: '../data' } }, /location/],
      [{ backup: { ...ON_CLAIM, keep: '14' } }, /keep/],
      [{ backup: { ...ON_CLAIM, schedule: '0 3 * * 0' } }, /set config\.backupMaxAgeHours/],
      [{ restore: on }, /needs backup\.location or restore\.location/],
      [{ backup: ON_CLAIM, restore: { snapshot: '2026-03-01' } }, /need restore\.enabled/],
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
      await using producer = release.start('shop', 'send', '-t', 'Orders')
      const bodies: string[] = []
      const load = setInterval(() => producer.stdin.write(`order-${bodies.push(`order-${bodies.length + 1}`)}\n`), 100)
      try {
        await release.deploy({ ...EVERYTHING, config: { fileReservedTime: 96 } }, '--wait')
        await until('all are replaced', () => release.runs('broker').length === 6, { timeoutMs: 300_000 })
        await release.untilReady(3)
      } finally {
        clearInterval(load)
      }
      producer.stdin.end()
      assert.equal(await producer.exited(), 0, producer.stderr)
      const steps = release.runs().filter(({ pod }) => /^mq-\d$/.test(pod))
      assert.deepEqual(
        steps.slice(3).map(({ pod, step }) => `${pod} ${step}`),
        ['mq-2', 'mq-1', 'mq-0'].flatMap(pod => [`${pod} preStop`, `${pod} broker`])
      )
      for (const { process } of [...steps.slice(0, 3), ...release.runs('preStop')])
        assert.equal(await process.exited(), 0, process.output)
      assert.match(await release.run('admin', 'config', '-b', 'broker-a', 'fileReservedTime'), /96/)
      await release.receives(...bodies)
    })

    await t.test('while one pod is evicted, the budget keeps the other two', async () => {
      runner.isFull = true
      try {
        await until('mq-0 is evicted', () => evict('mq-0'))
        await assert.rejects(evict('mq-1'), /429.*disruption budget/s)
        await until('none is ready', async () => (await budget()).status.currentHealthy === 0, { timeoutMs: 150_000 })
        await assert.rejects(evict('mq-1'), /429.*disruption budget/s)
        await release.run('shop', 'send', '-t', 'Orders', 'meanwhile')
      } finally {
        runner.isFull = false
      }
      await release.untilReady(3)
    })

    await t.test('fewer nodes or replica groups are refused', async () => {
      await assert.rejects(release.deploy(ONE_NODE), /replicas cannot change from 3 to 1/)
      await assert.rejects(release.validate(await release.template(ONE_NODE)), /422.*statefulsets\/mq.*Forbidden/s)
      await assert.rejects(release.deploy({ replicaGroups: 2 }), /cannot be lowered from 3 to 2/)
    })
  })

  it('runs one node, whose messages and users survive an upgrade, and the way to three nodes and back', async t => {
    const release = await prepare(t, 'one')
    await release.deploy({ ...ONE_NODE, monitoring: EVERYTHING.monitoring })
    await release.run('shop', 'send', '-t', 'Orders', 'first')
    await release.deploy({ ...ONE_NODE, config: { fileReservedTime: 96 } }, '--wait')
    await until('it is replaced', () => release.runs('broker').length === 2)
    await release.untilReady(1)
    const { process: drain } = release.runs('preStop')[0]!
    assert.equal(await drain.exited(), 0, drain.output)
    await release.run('shop', 'send', '-t', 'Orders', 'second')

    await assert.rejects(release.deploy(), /replicas cannot change from 1 to 3/)
    await release.uninstall()
    await release.deploy({ replicaGroups: 1 }, '--wait')
    await release.run('shop', 'send', '-t', 'Orders', 'third')

    await release.uninstall()
    await assert.rejects(release.deploy(ONE_NODE), /data-mq-1 is left of three nodes/)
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
