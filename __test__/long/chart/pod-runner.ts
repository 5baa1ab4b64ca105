/**
 * Stands in for scheduler, kubelet and DNS: it runs the commands of the pods that the controllers create as processes, and reports
 * their state. Each start of a pod gets a new loopback address. Ports and mount paths are mapped; limits and security
 * contexts are ignored. An image with the tag `missing` never starts, one with `previous` is PREVIOUS_RELEASE, and any
 * other this build.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { reservePorts } from '../../../ts/cluster/ports.js'
import { main } from '../../support/cli.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import type { ControlPlane } from './control-plane.js'
import { deleteOutdatedPods } from './newer-controller.js'
import type { Container, KubernetesObject, Pod, Service, Volume } from './objects.js'

const POLL_MS = 250
const RESTART_MS = 2_000
const MAX_GROUPS = 3

/** The directory of a built checkout of the last release. */
export const PREVIOUS_RELEASE = process.env['PREVIOUS_RELEASE']

/** A command of a pod. */
export interface Run {
  readonly namespace: string
  readonly pod: string
  /** The name of its container, or `preStop`. */
  readonly step: string
  readonly process: OwnedProcess
}

export class PodRunner {
  readonly runs: Run[] = []
  /** What a kubelet would have failed on, such as a missing key of a Secret. */
  readonly errors: unknown[] = []
  /** The latest address of each pod, by `namespace/name`. */
  readonly addresses = new Map<string, string>()
  /** While it is set, the brokers' new pods stay pending. */
  isFull = false
  /** The new pods of these names stay pending. */
  readonly held = new Set<string>()
  readonly #plane: ControlPlane
  readonly #directory = new TemporaryDirectory()
  readonly #ports = new Map<number, number>()
  /** The latest state of each pod that was started, by its uid. */
  readonly #pods = new Map<string, Pod>()
  #isClosed = false
  /** With this environment a process resolves the pods' names. */
  readonly dns = { LD_PRELOAD: join(this.#directory.path, 'pod-names.so'), POD_NAMES: this.#folder('names') }

  constructor(plane: ControlPlane) {
    this.#plane = plane
  }

  async start(): Promise<void> {
    const source = join(repositoryRoot(), '__test__/long/chart/pod-names.c')
    execFileSync('cc', ['-shared', '-fPIC', '-o', this.dns.LD_PRELOAD, source, '-ldl'])
    const { first } = await reservePorts(MAX_GROUPS)
    this.#ports
      .set(9876, first + 8)
      .set(5557, first + 9)
      .set(9877, first + 18)
    for (let stride = 0; stride < 10 * MAX_GROUPS; stride += 10) {
      for (const port of [10_909, 10_911, 10_912]) this.#ports.set(port + stride, first + stride + port - 10_907)
      this.#ports.set(8081 + stride, first + stride + 7)
    }
    this.#inBackground(this.#watch())
  }

  /** Replaces the ports of a container by the free ones that stand for them. */
  withPorts(text: string): string {
    return text.replaceAll(/\b\d{4,5}\b/g, port => String(this.#ports.get(Number(port)) ?? port))
  }

  /** The directory of a claim. A new file system is not empty. */
  volume(namespace: string, claim: string): string {
    return join(this.#folder(namespace, claim, 'lost+found'), '..')
  }

  #inBackground(work: Promise<void>): void {
    work.catch((error: unknown) => this.#isClosed || this.errors.push(error))
  }

  #folder(...names: string[]): string {
    const path = join(this.#directory.path, ...names)
    mkdirSync(path, { recursive: true })
    return path
  }

  async #watch(): Promise<void> {
    for (; !this.#isClosed; await pause(POLL_MS)) {
      const { items: pods } = await this.#plane.get<{ items: Pod[] }>('/api/v1/pods')
      await deleteOutdatedPods(this.#plane, pods)
      for (const pod of pods) {
        const { image, args } = pod.spec.containers[0]!
        if (image.endsWith(':missing')) continue
        const isNew = !this.#pods.has(pod.metadata.uid)
        const isPending = (this.isFull && pod.spec.subdomain !== undefined) || this.held.has(pod.metadata.name)
        if (isNew && (isPending || pod.metadata.deletionTimestamp)) continue
        this.#pods.set(pod.metadata.uid, pod)
        // Loopback has only one IPv6 address, which is enough for one node.
        const address = args.includes('--host=::') ? '::1' : `127.0.0.${this.#pods.size + 1}`
        if (isNew) this.#inBackground(this.#run(pod, address))
      }
    }
  }

  async #run(pod: Pod, address: string): Promise<void> {
    const { name, namespace, uid } = pod.metadata
    const path = `/api/v1/namespaces/${namespace}/pods/${name}`
    const report = (status: object) => this.#plane.send('PATCH', `${path}/status`, { status })
    const isDeleted = () => this.#pods.get(uid)!.metadata.deletionTimestamp !== undefined
    await this.#plane.send('POST', `${path}/binding`, { metadata: { name }, target: { name: 'machine' } })
    this.addresses.set(`${namespace}/${name}`, address)
    const container = pod.spec.containers[0]!
    if (container.readinessProbe === undefined) {
      let phase = 'Succeeded'
      for (const each of [...(pod.spec.initContainers ?? []), container]) {
        const start = await this.#prepare(pod, each, address)
        if ((await start(each.name, [...each.command, ...each.args]).exited()) === 0) continue
        phase = 'Failed'
        break
      }
      await report({ phase })
      return
    }

    const record = await this.#publish(pod, address)
    const isEnding = () => isDeleted() || this.#isClosed
    for (const each of pod.spec.initContainers ?? []) await this.#initialize(pod, each, address, isEnding)
    if (!isEnding()) await this.#serve(pod, address, isEnding, report)
    if (this.#isClosed) return
    rmSync(record)
    await this.#plane.send('DELETE', `${path}?gracePeriodSeconds=0`)
  }

  /** Repeats an init container of a broker's pod until it succeeds. */
  async #initialize(pod: Pod, container: Container, address: string, isEnding: () => boolean): Promise<void> {
    const start = await this.#prepare(pod, container, address)
    for (; !isEnding(); await pause(RESTART_MS)) {
      const attempt = start(container.name, [...container.command, ...container.args])
      while (attempt.running && !isEnding()) await pause(POLL_MS)
      if (attempt.running) await attempt.kill()
      if ((await attempt.exited()) === 0) return
    }
  }

  async #serve(
    pod: Pod,
    address: string,
    isEnding: () => boolean,
    report: (status: object) => Promise<unknown>
  ): Promise<void> {
    const container = pod.spec.containers[0]!
    const start = await this.#prepare(pod, container, address)
    const server = start(container.name, [...container.command, ...container.args])
    const { periodSeconds, failureThreshold } = container.readinessProbe!
    const toleratedMs = (failureThreshold - 1) * periodSeconds * 1_000
    let passedMs = -Infinity
    for (let reported; !isEnding(); await pause(POLL_MS)) {
      if (await this.#probe(container, address)) passedMs = performance.now()
      const status = performance.now() - passedMs <= toleratedMs ? 'True' : 'False'
      if (status !== reported) await report({ phase: 'Running', conditions: [{ type: 'Ready', status }] })
      reported = status
    }
    if (this.#isClosed) return
    const deadlineMs = performance.now() + pod.spec.terminationGracePeriodSeconds * 1_000
    if (server.running && container.lifecycle) await start('preStop', container.lifecycle.preStop.exec.command).exited()
    await server.stop(deadlineMs - performance.now())
  }

  /** Gives a pod that is not ready its name, if the cluster's DNS would. Returns the file of that record. */
  async #publish({ metadata, spec }: Pod, address: string): Promise<string> {
    const service = await this.#plane.get<Service>(
      `/api/v1/namespaces/${metadata.namespace}/services/${spec.subdomain}`
    )
    assert.deepEqual([service.spec.clusterIP, service.spec.publishNotReadyAddresses], ['None', true])
    assert.deepEqual({ ...metadata.labels, ...service.spec.selector }, metadata.labels)
    const record = join(
      this.dns.POD_NAMES,
      `${spec.hostname}.${spec.subdomain}.${metadata.namespace}.svc.cluster.local`
    )
    writeFileSync(record, address)
    return record
  }

  async #probe({ readinessProbe, ports }: Container, address: string): Promise<boolean> {
    const { httpGet, timeoutSeconds } = readinessProbe!
    const port = this.#ports.get(ports!.find(({ name }) => name === httpGet.port)!.containerPort)
    try {
      const signal = AbortSignal.timeout(timeoutSeconds * 1_000)
      const host = address.includes(':') ? `[${address}]` : address
      const response = await fetch(`http://${host}:${port}${httpGet.path}`, { signal })
      await response.text()
      return response.ok
    } catch {
      return false
    }
  }

  /** Fills the volumes and the environment of a container. Returns the way to start a command in it. */
  async #prepare(pod: Pod, container: Container, address: string) {
    const { name, namespace } = pod.metadata
    const onLoopback = (text: string) =>
      this.withPorts(text).replaceAll(/\b(?:0\.0\.0\.0|127\.0\.0\.1)\b|(?<==)::$/gm, address)
    const mounts = new Map<string, string>()
    for (const mount of container.volumeMounts ?? []) {
      const volume = pod.spec.volumes.find(each => each.name === mount.name)!
      mounts.set(mount.mountPath, await this.#fill(pod, volume, onLoopback))
    }
    const mounted = (path: string): string => {
      const [from, to] = [...mounts].find(([each]) => `${path}/`.startsWith(`${each}/`)) ?? assert.fail(`no ${path}`)
      return to + path.slice(from.length)
    }
    const mapped = (text: string) => onLoopback(text).replace(/(?<=^|=)\/.*/, mounted)
    const isPrevious = container.image.endsWith(':previous')
    const cli = isPrevious ? join(PREVIOUS_RELEASE!, 'dist/cli/main.js') : main
    const addon = isPrevious ? undefined : process.env['ROCKETMQ_TEST_ADDON']
    const env: Record<string, string> = {
      ...this.dns,
      ...(addon && { ROCKETMQ_TEST_ADDON: addon }),
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: this.#plane.port
    }
    const expanded = (text: string) => text.replaceAll(/\$\((\w+)\)/g, (all, variable: string) => env[variable] ?? all)
    for (const { name: variable, value, valueFrom } of container.env) {
      const secret = valueFrom?.secretKeyRef
      if (secret !== undefined) env[variable] = await this.#secret(namespace, secret.name, secret.key)
      else env[variable] = valueFrom?.fieldRef?.fieldPath === 'metadata.name' ? name : mapped(expanded(value!))
    }
    return (step: string, [program, ...words]: string[]): OwnedProcess => {
      assert.ok((program === 'rocketmq-native' || program === 'node') && !this.#isClosed)
      // Kubernetes expands no variables in a hook.
      const given = (step === 'preStop' ? words : words.map(expanded)).map(mapped)
      const forNode = program === 'node' ? given : [cli, ...given]
      const started = new OwnedProcess(process.execPath, forNode, { env, cwd: this.#folder('empty') })
      this.runs.push({ namespace, pod: name, step, process: started })
      return started
    }
  }

  async #fill({ metadata, spec }: Pod, volume: Volume, edit: (text: string) => string): Promise<string> {
    const { namespace, uid } = metadata
    const { persistentVolumeClaim: claim, configMap, secret } = volume
    if (claim) return this.volume(namespace, claim.claimName)
    const folder = this.#folder(uid, volume.name)
    if (volume.projected) {
      const { token, certificate } = await this.#plane.accessOf(namespace, spec.serviceAccountName!)
      writeFileSync(join(folder, 'token'), token)
      writeFileSync(join(folder, 'ca.crt'), certificate)
    }
    for (const { key, path } of secret?.items ?? [])
      writeFileSync(join(folder, path), await this.#secret(namespace, secret!.secretName, key))
    if (configMap === undefined) return folder
    const map = await this.#plane.get<KubernetesObject>(`/api/v1/namespaces/${namespace}/configmaps/${configMap.name}`)
    for (const [file, text] of Object.entries(map.data!)) writeFileSync(join(folder, file), edit(text))
    return folder
  }

  async #secret(namespace: string, name: string, key: string): Promise<string> {
    const { data } = await this.#plane.get<KubernetesObject>(`/api/v1/namespaces/${namespace}/secrets/${name}`)
    return Buffer.from(data?.[key] ?? assert.fail(`the Secret ${name} lacks ${key}`), 'base64').toString()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.runs.map(run => run.process.kill()))
    this.#directory[Symbol.dispose]()
  }
}
