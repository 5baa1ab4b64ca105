/** The steps of the Dockerfile without an engine: in a temporary directory, on the loopback address and free ports. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { root } from './project.mjs'

describe('the steps of the Dockerfile', { skip: process.platform !== 'linux' }, () => {
  it('install a broker that is healthy, serves messages, and stops well at SIGTERM', async t => {
    const image = mkdtempSync(join(tmpdir(), 'rocketmq-native-image-'))
    t.after(() => rmSync(image, { recursive: true, force: true, maxRetries: 5 }))
    const steps = readFileSync(join(root, 'docker/Dockerfile'), 'utf8')
      .replaceAll('\\\n', '')
      .replaceAll(/ \/(?:tmp|(opt|data))/g, ` ${image}/$1`)
      .replace('0.0.0.0', '127.0.0.1 --port 0 --name-server-port 0')
      .replace('--grpc-port 8081', '--grpc-port 0')
    const env = { ...process.env, PATH: `${image}/opt/rocketmq-native/bin:${process.env.PATH}`, ADVERTISE: '127.0.0.1' }
    const run = async (command, ...given) => (await promisify(execFile)(command, given, { cwd: root, env })).stdout

    // This clone has its development packages.
    for (const [, step] of steps.matchAll(/^RUN (?:npm ci && )?(npm .*)/gm)) await run('sh', '-c', step)

    const [healthCheck, [shell, ...start]] = [...steps.matchAll(/CMD (\[.*\])/g)].map(([, list]) => JSON.parse(list))
    const broker = spawn(shell, start, { cwd: image, env, stdio: ['ignore', 'pipe', 'inherit'] })
    t.after(() => broker.kill('SIGKILL'))
    const lines = createInterface(broker.stdout)[Symbol.asyncIterator]()
    const printed = async pattern => {
      const { done, value } = await lines.next()
      assert.ok(!done, `the broker ended without printing ${pattern}`)
      return pattern.exec(value) ?? printed(pattern)
    }
    const [, nameServer] = await printed(/name server +(\S+)/)
    const [, port] = await printed(/broker +\S+:(\d+)/)
    await printed(/gRPC +\S+/)

    await run(...healthCheck.map(word => word.replace('10911', port)))
    const place = ['-n', nameServer, '-t', 'Greetings']
    await assert.rejects(run('rocketmq-native', 'send', ...place, 'by anybody'), /TLS/)
    const [, script] = await printed(/try +\. '(.*)'/)
    for (const [, name, value] of readFileSync(script, 'utf8').matchAll(/^export (\w+)='(.*)'$/gm)) env[name] = value
    await run('rocketmq-native', 'send', ...place, 'hello')
    assert.match(await run('rocketmq-native', 'consume', ...place, '--from-first', '--count', '1'), /hello/)

    // The optional packages for backups are there. The endpoint is refused only after the SDK has been loaded.
    assert.match(await run('rocketmq-native', 'backup-key'), /AGE-SECRET-KEY-/)
    Object.assign(env, { AWS_ENDPOINT_URL_S3: 'invalid', AWS_EC2_METADATA_DISABLED: 'true' })
    await assert.rejects(run('rocketmq-native', 'snapshots', 's3://bucket'), /the endpoint of S3 must be a URL/)

    broker.kill('SIGTERM')
    const [[exitCode]] = await Promise.all([once(broker, 'close'), printed(/everything is on disk/)])
    assert.equal(exitCode, 0)
  })
})
