import { Command } from 'commander'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { directoryPath, hosts } from './arguments.js'
import { quotedAddress, quotedPath } from './shell.js'
import type { Terminal } from './terminal.js'

const NOTES = `
The directory gets a certificate with its key, and the passwords of the
administrator and of the nodes. Copy it to every node, also to a standby and to
nodes that you add later. Secrets that it already has are never replaced.

Example:
  rocketmq-native secrets mq1,mq2,mq3`

/** `rocketmq-native secrets` */
export function secretsCommand(terminal: Terminal): Command {
  return new Command('secrets')
    .summary('create the certificate and passwords of a cluster')
    .description('Creates the certificate and passwords of a cluster, for broker --secrets.')
    .argument('<peers>', "the cluster's nodes, as in --peers", hosts)
    .option('--out <dir>', 'directory to create', directoryPath, 'rocketmq-secrets')
    .addHelpText('after', NOTES)
    .action((peers: readonly string[], { out }: { out: string }) => run(terminal, peers, out))
}

async function run(terminal: Terminal, peers: readonly string[], out: string): Promise<void> {
  const { writePrivateFile } = await import('../durable-files.js')
  const { parsePeer, withDefaultPort } = await import('../server/peers.js')
  const files = await import('./secrets-directory.js')
  const directory = resolve(out)
  const addresses = peers.map(withDefaultPort)
  const isNew = !existsSync(join(directory, files.CREDENTIALS))
  if (isNew && existsSync(directory) && readdirSync(directory).length > 0)
    throw new Error(`${out} has other files: name a new directory with --out`)
  if (isNew) {
    // The cluster may have users already. One that exists keeps its password, and a deleted one stays deleted.
    const name = `admin-${randomBytes(4).toString('hex')}`
    const secrets = { admin: files.randomCredentials(name), nameServer: files.randomCredentials('nodes') }
    const names = addresses.map(parsePeer).map(({ host }) => host)
    await files.createDirectory(directory, files.generateFiles(secrets, names))
  }
  const { admin } = await files.readSecrets(directory)
  const scripts = files.clientScripts(directory, addresses.join(';'), admin, join(directory, files.CERTIFICATE))
  for (const { path, text } of scripts) await writePrivateFile(path, text)

  const list = peers.some(peer => peer.includes('[')) ? quotedAddress(peers.join()) : peers.join()
  terminal.print(`${isNew ? 'created' : 'kept'} the secrets in ${out}; copy that directory to each node, and run there`)
  terminal.print(`  rocketmq-native broker --peers ${list} --secrets ${quotedPath(out)}`)
  terminal.print('to run commands as the administrator on this machine')
  for (const { shell, command } of scripts) terminal.print(`  ${scripts.length > 1 ? `${shell}: ` : ''}${command}`)
}
