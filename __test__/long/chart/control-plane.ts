/** A real etcd, API server and controller manager on loopback, and Helm for them. There is no kubelet and no scheduler. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { createSelfSigned } from '../../../ts/native.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

const TOOLS = join(repositoryRoot(), '.cache', 'kubernetes')
const PACKAGES = ['kubernetes-helm=4', 'kubernetes-server=1.34', 'etcd']
const CONTENT_TYPES: Record<string, string> = { PATCH: 'application/merge-patch+json' }

/** The path of a program from conda-forge. An installation that was interrupted is made again. */
function tool(name: string): string {
  const complete = join(TOOLS, '.complete')
  if (!existsSync(complete)) {
    rmSync(TOOLS, { recursive: true, force: true })
    execFileSync('micromamba', ['create', '-q', '-y', '--prefix', TOOLS, '--channel', 'conda-forge', ...PACKAGES])
    mkdirSync(complete)
  }
  return join(TOOLS, 'bin', name)
}

export class ControlPlane {
  readonly #directory = new TemporaryDirectory()
  readonly #processes: OwnedProcess[] = []
  readonly #token = randomUUID()
  readonly #pem = createSelfSigned(['127.0.0.1'])
  readonly #kubeconfig = join(this.#directory.path, 'kubeconfig')
  #url = ''

  async start(): Promise<void> {
    const [store, peer, port] = [`http://127.0.0.1:${await freePort()}`, await freePort(), await freePort()]
    this.#url = `https://127.0.0.1:${port}`
    const certificate = this.file('server.pem', this.#pem.certificate)
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const accountKey = this.file('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }).toString())
    this.file('kubeconfig', {
      clusters: [{ name: 'test', cluster: { server: this.#url, 'certificate-authority': certificate } }],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test'
    })
    this.#run('etcd', {
      'data-dir': join(this.#directory.path, 'etcd'),
      'listen-client-urls': store,
      'advertise-client-urls': store,
      'listen-peer-urls': `http://127.0.0.1:${peer}`
    })
    const server = this.#run('kube-apiserver', {
      'etcd-servers': store,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': port,
      'tls-cert-file': certificate,
      'tls-private-key-file': this.file('server.key', this.#pem.key),
      'token-auth-file': this.file('tokens.csv', `${this.#token},test,test,system:masters\n`),
      'authorization-mode': 'RBAC',
      'service-account-issuer': this.#url,
      'service-account-key-file': accountKey,
      'service-account-signing-key-file': accountKey,
      'service-cluster-ip-range': '10.0.0.0/24,fd00:10::/112'
    })
    await until('the API server is ready', () => this.send('GET', '/readyz'), { everyMs: 250 }).catch(() =>
      assert.fail(server.output)
    )
    this.#run('kube-controller-manager', {
      kubeconfig: this.#kubeconfig,
      controllers: 'statefulset,job,cronjob,disruption,serviceaccount,garbagecollector,pvc-protection',
      'leader-elect': false,
      'secure-port': 0
    })
  }

  /** What a pod needs to reach the API server as this ServiceAccount. */
  async accessOf(namespace: string, account: string): Promise<{ token: string; certificate: string }> {
    const path = `/api/v1/namespaces/${namespace}/serviceaccounts/${account}/token`
    const { status } = JSON.parse(await this.send('POST', path, { spec: {} })) as { status: { token: string } }
    return { token: status.token, certificate: this.#pem.certificate }
  }

  get port(): string {
    return new URL(this.#url).port
  }

  #run(name: string, flags: Record<string, string | number | boolean>): OwnedProcess {
    const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
    this.#processes.push(new OwnedProcess(tool(name), words, { env: {} }))
    return this.#processes.at(-1)!
  }

  /** Writes a temporary file, as JSON unless it is text, and returns its path. */
  file(name: string, content: string | object): string {
    const path = join(this.#directory.path, name)
    writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content), { mode: 0o600 })
    return path
  }

  /** Rejects with the status and the text of a refusal. A warning, such as that of Pod Security for a template, counts as one. */
  async send(method: string, path: string, body?: object, type = CONTENT_TYPES[method]): Promise<string> {
    const content = body === undefined ? '' : JSON.stringify(body)
    const headers = {
      authorization: `Bearer ${this.#token}`,
      'content-type': type ?? 'application/json',
      'content-length': Buffer.byteLength(content)
    }
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request(this.#url + path, { method, headers, ca: this.#pem.certificate }, resolve)
        .on('error', reject)
        .end(content)
    )
    const [{ statusCode, headers: given }, answer] = [response, await text(response)]
    if (statusCode! >= 300 || given.warning) throw new Error(`${statusCode} ${path}: ${given.warning ?? answer}`)
    return answer
  }

  async get<T>(path: string): Promise<T> {
    return JSON.parse(await this.send('GET', path)) as T
  }

  /** Resolves with what it has printed. HELM names another program, such as Helm 3. */
  async helm(...words: string[]): Promise<string> {
    const env = { HOME: this.#directory.path, KUBECONFIG: this.#kubeconfig }
    return (await promisify(execFile)(process.env['HELM'] ?? tool('helm'), words, { env })).stdout
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#processes.toReversed()) await each.kill()
    this.#directory[Symbol.dispose]()
  }
}
