/** Runs the accounts with a live projection, compacts one, and then lets a broker serve their events. */
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Admin, MessageStore, startServer } from 'rocketmq-native'
import { Accounts, Events, changeOf } from './accounts.mjs'

await using directory = await mkdtempDisposable(join(tmpdir(), 'accounts-'))

/** Keeps the sum of all balances up to date, until the store is closed. */
async function projectTotal(store: MessageStore): Promise<void> {
  let total = 0
  for await (const message of store.log({ follow: true })) {
    if (!Events.matches(message)) continue
    total += changeOf(message)
    console.log(`projection: the bank holds ${total}`)
  }
}

const store = await MessageStore.open({ directory: directory.path, flushDiskType: 'SYNC_FLUSH' })
const projection = projectTotal(store)
const accounts = new Accounts(store)

await accounts.deposit(1, 100)
await accounts.deposit(2, 50)
const granted = await Promise.all([accounts.withdraw(1, 70), accounts.withdraw(1, 70)])
console.log(`of two withdrawals at the same time, ${granted.filter(Boolean).length} is granted`)

console.log(`a snapshot replaces ${await accounts.compact(1)} events`)
await accounts.deposit(1, 5)
console.log(`account 1 has ${(await accounts.load(1)).cents}`)
await store.close()
await projection

await using server = await startServer({ dataDir: directory.path })
await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
await admin.start()
for await (const message of admin.messages.read(Events.name)) {
  console.log(`broker: account ${message.queueId} changes by ${changeOf(Events.read(message))}`)
}
