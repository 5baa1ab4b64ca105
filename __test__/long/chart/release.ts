/**
 * The release `mq` of the chart in a namespace of its own, with the Secrets that docs/operate/kubernetes.md describes.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, parseAllDocuments } from 'yaml'
import { createSelfSigned } from '../../../ts/native.js'
import { type Cli, spawnCli } from '../../support/cli.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import type { ControlPlane } from './control-plane.js'
import { type KubernetesObject, type Pod, type Service, type StatefulSet, isReady } from './objects.js'
import type { PodRunner, Run } from './pod-runner.js'

export const CHART = join(repositoryRoot(), 'examples/deployment/chart')
export const PASSWORDS = { admin: 'of the administrator', nodes: 'of the "nodes" $(POD_NAME)', shop: 'of the shop' }

const manual = ['kubernetes.md', 'kubernetes-backups.md']
  .map(page => readFileSync(join(repositoryRoot(), 'docs/operate', page), 'utf8'))
  .join('')
const EXAMPLE = /^```yaml\n(# values\.yaml\n.*?)^```/ms.exec(manual)![1]!
const OWN_SECRETS = /^```yaml\n(# secrets\.yaml\n.*?)^```/ms.exec(manual)![1]!
/** The manual's further values for backups on S3. */
export const ON_S3: { backup: object } = parse(/^```yaml\n(# backup\.yaml\n.*?)^```/ms.exec(manual)![1]!)

function pathOf({ apiVersion, kind, metadata }: KubernetesObject): string {
  const root = apiVersion === 'v1' ? 'api' : 'apis'
  return `/${root}/${apiVersion}/namespaces/${metadata.namespace}/${kind.toLowerCase()}s/${metadata.name}`
}

export class Release {
  readonly namespace: string
  /** The directory of the chart that Helm is given. */
  chart = CHART
  readonly #plane: ControlPlane
  readonly #runner: PodRunner
  #ca = ''
  #namesrvAddr = ''
  #notes = ''

  private constructor(plane: ControlPlane, runner: PodRunner, namespace: string) {
    this.#plane = plane
    this.#runner = runner
    this.namespace = namespace
  }

  /** The API server refuses pods below the level `restricted` in its namespace, and warns of templates for them. */
  static async prepare(plane: ControlPlane, runner: PodRunner, namespace: string): Promise<Release> {
    const labels = Object.fromEntries(['enforce', 'warn'].map(it => [`pod-security.kubernetes.io/${it}`, 'restricted']))
    await plane.send('POST', '/api/v1/namespaces', { metadata: { name: namespace, labels } })
    const { certificate, key } = createSelfSigned([`*.mq.${namespace}.svc.cluster.local`, '*.mq.example'])
    const secrets = {
      'mq-tls': { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': certificate },
      'mq-auth': { 'admin-password': PASSWORDS.admin, 'nodes-password': PASSWORDS.nodes },
      shop: { password: PASSWORDS.shop }
    }
    for (const [name, stringData] of Object.entries(secrets))
      await plane.send('POST', `/api/v1/namespaces/${namespace}/secrets`, { metadata: { name }, stringData })
    const release = new Release(plane, runner, namespace)
    release.#ca = plane.file(`${namespace}.crt`, certificate)
    return release
  }

  /** Runs Helm with the example of the manual, and these values on top. */
  #helm(command: string[], values: object, ...flags: string[]): Promise<string> {
    const all = { 'example.yaml': EXAMPLE, 'secrets.yaml': OWN_SECRETS, 'values.json': values }
    const files = Object.entries(all).flatMap(([name, content]) => ['-f', this.#plane.file(name, content)])
    return this.#plane.helm(...command, 'mq', this.chart, '-n', this.namespace, ...files, ...flags)
  }

  async template(values: object = {}, ...flags: string[]): Promise<KubernetesObject[]> {
    return parseAllDocuments(await this.#helm(['template'], values, ...flags)).map(each => each.toJS())
  }

  /** Has the API server judge the objects strictly, and store none. */
  async validate(objects: readonly KubernetesObject[]): Promise<void> {
    for (const object of objects) await this.#apply(object, 'dryRun=All&fieldValidation=Strict')
  }

  #apply(object: KubernetesObject, query = ''): Promise<string> {
    const url = `${pathOf(object)}?fieldManager=test&force=true&${query}`
    return this.#plane.send('PATCH', url, object, 'application/apply-patch+yaml')
  }

  /**
   * Runs the hooks that Argo CD runs before each sync, from manifests that were rendered without `lookup`. Rejects if
   * they fail.
   */
  async preSync(values: object = {}): Promise<void> {
    const objects = await this.template(values)
    const hooks = objects.filter(({ metadata }) => metadata.annotations?.['helm.sh/hook']?.includes('pre-upgrade'))
    const earlier = this.runs('check').length
    for (const hook of hooks) {
      const exists = await this.#plane.get(pathOf(hook)).then(Boolean, () => false)
      if (exists) await this.#plane.send('DELETE', `${pathOf(hook)}?propagationPolicy=Background`)
      await this.#apply(hook)
    }
    const { process } = await until('the check runs', () => this.runs('check')[earlier])
    if ((await process.exited()) !== 0) throw new Error(process.output)
  }

  /** Installs or upgrades it. An error has the output of the pods. */
  async deploy(values: object = {}, ...flags: string[]): Promise<void> {
    const notes = await this.#helm(['upgrade', '--install'], values, '--timeout=5m', ...flags).catch((error: Error) =>
      this.#failWithLogs(error)
    )
    this.#notes = notes
    this.#namesrvAddr = this.#runner.withPorts(/namesrvAddr +(\S+)/.exec(notes)![1]!)
  }

  /** The variables of a command, from the user and the two Secrets that Helm has printed. */
  async administratorOfNotes(): Promise<NodeJS.ProcessEnv> {
    const commands = [...this.#notes.matchAll(/kubectl get secret -n (\S+) (\S+) .* index \.data "(.*?)"/g)]
    const [password, ca] = await Promise.all(
      commands.map(async ([, namespace, name, key]) => {
        const { data } = await this.#plane.get<KubernetesObject>(`/api/v1/namespaces/${namespace}/secrets/${name}`)
        return Buffer.from(data![key!]!, 'base64').toString()
      })
    )
    return {
      ROCKETMQ_ACCESS_KEY: /The administrator is (\w+)/.exec(this.#notes)![1],
      ROCKETMQ_SECRET_KEY: password,
      ROCKETMQ_TLS_CA: this.#plane.file(`${this.namespace}-generated.crt`, ca!)
    }
  }

  #failWithLogs(error: Error): never {
    const logs = this.runs().map(({ pod, step, process }) => `${pod}, ${step}:\n${process.output}`)
    throw new Error([error.message, ...this.#runner.errors, ...logs].join('\n'))
  }

  async uninstall(): Promise<void> {
    await this.#plane.helm('uninstall', 'mq', '-n', this.namespace, '--ignore-not-found')
    await until('the pods are gone', async () => (await this.#brokers()).length === 0, { timeoutMs: 150_000 })
  }

  pod(name: string): Promise<Pod> {
    return this.#plane.get(`/api/v1/namespaces/${this.namespace}/pods/${name}`)
  }

  service(name: string): Promise<Service> {
    return this.#plane.get(`/api/v1/namespaces/${this.namespace}/services/${name}`)
  }

  /** The port of a pod's process to which this Service leads the clients of a name server. */
  async nameServerPort(service: string): Promise<string> {
    const { ports } = (await this.service(service)).spec
    return this.#runner.withPorts(String(ports.find(({ name }) => name === 'namesrv')!.targetPort))
  }

  async updateStrategy(): Promise<StatefulSet['spec']['updateStrategy']> {
    const path = `/apis/apps/v1/namespaces/${this.namespace}/statefulsets/mq`
    return (await this.#plane.get<StatefulSet>(path)).spec.updateStrategy
  }

  /** Deletes a pod, and waits until its successor exists. */
  async replace(name: string): Promise<void> {
    const { uid } = (await this.pod(name)).metadata
    await this.#plane.send('DELETE', `/api/v1/namespaces/${this.namespace}/pods/${name}`)
    await until(`${name} is new`, async () => (await this.pod(name)).metadata.uid !== uid)
  }

  async #brokers(): Promise<Pod[]> {
    const path = `/api/v1/namespaces/${this.namespace}/pods?labelSelector=app.kubernetes.io/component=broker`
    return (await this.#plane.get<{ items: Pod[] }>(path)).items
  }

  async untilReady(count: number): Promise<void> {
    const holds = async () => (await this.#brokers()).filter(isReady).length === count
    await until(`${count} pods are ready`, holds, { everyMs: 250, timeoutMs: 150_000 }).catch((error: Error) =>
      this.#failWithLogs(error)
    )
  }

  /**
   * Waits until so many brokers have started in all, and the three pods are ready. Returns the pods in the order of
   * their starts.
   */
  async untilStarted(count: number): Promise<string[]> {
    await until(`${count} brokers have started`, () => this.runs('broker').length >= count, {
      timeoutMs: 300_000
    }).catch((error: Error) => this.#failWithLogs(error))
    await this.untilReady(3)
    return this.runs('broker').map(({ pod }) => pod)
  }

  /** The commands that its pods have started. */
  runs(step?: string): Run[] {
    return this.#runner.runs.filter(run => run.namespace === this.namespace && run.step === (step ?? run.step))
  }

  /** Starts a command outside the pods, with the addresses that Helm has printed. Without a user it has no TLS either. */
  start(user: 'admin' | 'shop' | undefined, ...words: string[]): Cli {
    return this.startWith({}, user, ...words)
  }

  startWith(env: NodeJS.ProcessEnv, user: 'admin' | 'shop' | undefined, ...words: string[]): Cli {
    const security = user && {
      ROCKETMQ_TLS_CA: this.#ca,
      ROCKETMQ_ACCESS_KEY: user,
      ROCKETMQ_SECRET_KEY: PASSWORDS[user]
    }
    return spawnCli(words, { ...this.#runner.dns, NAMESRV_ADDR: this.#namesrvAddr, ...security, ...env })
  }

  /** The output of a command that must succeed. */
  async run(user: 'admin' | 'shop' | undefined, ...words: string[]): Promise<string> {
    await using command = this.start(user, ...words)
    assert.equal(await command.exited(), 0, command.stderr)
    return command.stdout
  }

  /** Sends ten messages a second while `work` runs. No send may fail, and all must arrive. */
  async underLoad(work: () => Promise<void>): Promise<void> {
    await using producer = this.start('shop', 'send', '-t', 'Orders')
    const bodies: string[] = []
    const load = setInterval(() => {
      bodies.push(randomUUID())
      producer.stdin.write(`${bodies.at(-1)}\n`)
    }, 100)
    await work().finally(() => clearInterval(load))
    producer.stdin.end()
    assert.equal(await producer.exited(), 0, producer.stderr)
    await this.receives(...bodies)
  }

  /** Consumes as the declared user until all these bodies have arrived. */
  async receives(...bodies: string[]): Promise<void> {
    await using consumer = this.start('shop', 'consume', '-t', 'Orders', '-g', 'billing', '--from-first')
    for (const body of bodies) await consumer.untilPrinted(new RegExp(` ${body}$`, 'm'))
  }
}
