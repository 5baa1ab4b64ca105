/** Servers to back up, and what their backups have. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { SnapshotRow } from '../../../ts/cli/backup/snapshots.js'
import { Admin, type ServerOptions, startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { bodiesOf } from '../../support/servers/retention.js'

/** A server with its administrator and a producer. */
export async function open(options: ServerOptions) {
  const server = await startServer(options)
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  const producer = await startProducer(server)
  return {
    server,
    admin,
    producer,
    backUp: (directory: string, ...flags: string[]) =>
      succeeds(['backup', directory, '-n', server.nameServerAddress, ...flags]),
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
    }
  }
}

export function paths() {
  const directory = new TemporaryDirectory()
  const [backup, data, other] = ['backup', 'data', 'other'].map(name => join(directory.path, name))
  return { backup: backup!, data: data!, other: other!, [Symbol.dispose]: () => directory[Symbol.dispose]() }
}

/** The files of a backup with the times of their last change. */
export function filesOf(backup: string): Map<string, number> {
  const names = readdirSync(backup, { recursive: true, encoding: 'utf8' }).filter(name => /\.[\da-f]{64}$/.test(name))
  return new Map(names.toSorted().map(name => [name, statSync(join(backup, name)).mtimeMs]))
}

export async function snapshotsIn(backup: string): Promise<SnapshotRow[]> {
  return JSON.parse((await succeeds(['snapshots', backup, '--json'])).stdout)
}

/** What a topic has after a restore with these flags. */
export async function restoredBodies(backup: string, topic: string, ...flags: string[]): Promise<string[]> {
  using at = paths()
  await succeeds(['restore', backup, '--data', at.data, ...flags])
  await using restored = await open({ dataDir: at.data })
  return await bodiesOf(restored.admin, topic)
}
