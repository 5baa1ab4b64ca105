/** Runs the shell commands of several machines on this one: each has its own ports on loopback, and its own files. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { main } from '../../support/cli.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { until } from '../../support/until.js'

const SMALL_FILES = 'mappedFileSizeCommitLog=1048576\nmaxMessageSize=262144\nmaxHashSlotNum=1000\nmaxIndexNum=10000\n'

interface Machine {
  readonly host: string
  readonly port: number
  readonly nameServerPort: number
}

export class ShellMachines implements AsyncDisposable {
  readonly #directory = new TemporaryDirectory()
  readonly #machines = new Map<string, Machine>()
  readonly #processes: OwnedProcess[] = []

  constructor() {
    mkdirSync(this.path('bin'))
    const program = `#!/bin/sh\nexec '${process.execPath}' '${main}' "$@"\n`
    writeFileSync(this.path('bin/rocketmq-native'), program, { mode: 0o755 })
    writeFileSync(this.path('small.conf'), `${SMALL_FILES}timerWheelFileEnable=false\n`)
  }

  /** The commands run in this directory. */
  path(name = ''): string {
    return join(this.#directory.path, name)
  }

  async add(names: readonly string[], host = '127.0.0.1'): Promise<void> {
    for (const name of names) this.#machines.set(name, { host, ...(await freePorts()) })
  }

  /** Replaces the names of machines, their data directory and the usual ports. */
  #mapped(name: string, script: string): string {
    const { host, port, nameServerPort } = this.#machines.get(name)!
    const ports = `--port ${port}${script.includes('--join') ? '' : ` --name-server-port ${nameServerPort}`}`
    const address = (other: string, isBroker: boolean): string => {
      const machine = this.#machines.get(other)!
      return `${machine.host}:${isBroker ? machine.port : machine.nameServerPort}`
    }
    return script
      .replace(/--advertise \w+/, `--advertise ${host}`)
      .replace(/(?<=--join \S+ --peers )\S+/, peers => peers.replaceAll(/\w+/g, '$&:10911'))
      .replaceAll(/\b((?:mq|dr)\d)(?::(\d+))?/g, (_, other: string, given) => address(other, given === '10911'))
      .replaceAll(/\/var\/lib\/rocketmq|(?<= )\/data\b/g, this.path(name))
      .replaceAll(/(?<=[ =])\/secrets\b/g, this.path('secrets'))
      .replaceAll('0.0.0.0', host)
      .replace(/(--grpc-port) 8081/, '$1 0')
      .replace(/rocketmq-native broker/, `$& ${ports} -c small.conf`)
      .replaceAll('rocketmq-native console', '$& --console-port 0')
      .replace(/rocketmq-native ready$/, `$& ${host}:${port}`)
  }

  spawn(name: string, script: string, env: NodeJS.ProcessEnv = {}): OwnedProcess {
    const PATH = `${this.path('bin')}:${process.env['PATH']}`
    const options = { cwd: this.path(), env: { ...process.env, PATH, ...env } }
    const started = new OwnedProcess('sh', ['-ec', this.#mapped(name, script)], options)
    this.#processes.push(started)
    return started
  }

  /** The output of a script that must succeed. */
  async run(name: string, script: string): Promise<string> {
    const command = this.spawn(name, script)
    assert.equal(await command.exited(), 0, command.output)
    return command.output
  }

  /** Starts a script that replaces its shell by a server, and waits until that serves. */
  async serve(name: string, script: string, env: NodeJS.ProcessEnv = {}): Promise<OwnedProcess> {
    const server = this.spawn(name, script, env)
    await until(`${name} serves`, () => server.output.includes('Ctrl-C stops') || !server.running)
    assert.ok(server.running, server.output)
    return server
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map(each => each.kill()))
    this.#directory[Symbol.dispose]()
  }
}
