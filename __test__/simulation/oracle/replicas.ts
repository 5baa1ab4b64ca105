/** The rules of a replica group. */
import { ResponseBody } from '../../../ts/admin/requests/response-body.js'
import { MessageQueue } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FILLER_TOPIC } from '../clients/producers.js'
import type { Replica } from '../system/replica.js'
import type { World } from '../world.js'
import { Violation } from './violation.js'

/**
 * Asks the controller who is who. A jump of the clock can cause an election too.
 *
 * @returns the replicas that are alive and in sync
 */
export async function followElections(world: World): Promise<Replica[]> {
  const { admin, model, replicas, trace } = world
  const view = await admin.replicas.get('broker')
  for (const replica of replicas.machines) {
    replica.id = view.replicas.find(({ address }) => address === replica.link.address)?.id
  }
  const master = replicas.machines.find(({ link }) => link.address === view.master?.address)
  if (master !== undefined && view.masterEpoch !== replicas.epoch) {
    trace.count('elected', `${master} in epoch ${view.masterEpoch}`)
    replicas.master = master
    replicas.epoch = view.masterEpoch
    replicas.isWhole = false
    model.masterChanged()
    // A replica that cannot read, for example, stays in sync. Steps expect to know when the master's disk fails.
    if (master.diskFaults.length > 0) await master.healDisk()
  }
  const inSync = replicas.machines.filter(({ id }) =>
    view.replicas.some(each => each.id === id && each.alive && each.inSync)
  )
  if (inSync.length < replicas.machines.length) replicas.isWhole = false
  return inSync
}

/** Throws an ordinary error until the routes name the elected master. */
export async function checkConfirmedChanges(world: World): Promise<void> {
  const { admin, replicas } = world
  await followElections(world)
  const { address } = replicas.master.link
  const [broker] = await admin.brokers.list()
  if (broker?.brokerAddrs.get(0) !== address) {
    const named = [...(broker?.brokerAddrs ?? [])].join(' ')
    throw new Error(`the routes do not name ${replicas.master} at ${address} as the master: ${named}`)
  }
  const problem = await missingChange(world, address)
  if (problem !== '') throw new Violation('confirmed', `${replicas.master}: ${problem}`)
}

/** The first confirmed change of a topic or a group that a broker lacks, or an empty text. */
export async function missingChange({ admin, model }: World, address: string): Promise<string> {
  const found = new Map<string, string>()
  for await (const { topic, readQueueNums, writeQueueNums } of admin.topics.configs(address)) {
    found.set(`topic ${topic}`, JSON.stringify({ readQueueNums, writeQueueNums }))
  }
  for await (const { group, retryMaxTimes } of admin.groups.configs(address)) {
    found.set(`group ${group}`, JSON.stringify({ retryMaxTimes }))
  }
  for (const [what, settings] of model.confirmed) {
    const [actual, expected] = [found.get(what), settings && JSON.stringify(settings)]
    if (actual !== expected) return `${what} is ${actual ?? 'absent'}, not ${expected ?? 'absent'}`
  }
  return ''
}

/** The acknowledgement also shows that all that a master wrote before is replicated. */
export async function sendsAreAccepted({ cluster, producers, wait }: World): Promise<void> {
  const producer = await producers.plain()
  for (const broker of cluster.serving) {
    const queue = new MessageQueue(FILLER_TOPIC, broker, 0)
    await wait.retry(`a send to ${broker}`, () => producer.send({ topic: FILLER_TOPIC, body: 'probe' }, queue))
  }
}

/** Needs all replicas to be healthy. */
export async function replicasAgree(world: World): Promise<void> {
  const { replicas, trace, wait } = world
  await wait.until('replicas', 0, async () => {
    const members = await followElections(world)
    if (members.length < replicas.machines.length) return `only these are in sync: ${members.join(', ')}`
    const all = [replicas.master, ...replicas.slaves]
    return (
      difference(all, await readLogs(all)) ||
      difference(all, await Promise.all(all.map(each => readTables(world, each))))
    )
  })
  trace.count('agreed', `in epoch ${replicas.epoch}`)
  replicas.isWhole = true
  replicas.incomplete = undefined
}

/** The first line that only one of the master and a slave has. */
function difference([master, ...slaves]: readonly Replica[], [ofMaster, ...ofSlaves]: readonly string[][]): string {
  for (const [at, ofSlave] of ofSlaves.entries()) {
    const [lacking, extra] = [firstNotIn(ofMaster!, ofSlave), firstNotIn(ofSlave, ofMaster!)]
    if (lacking ?? extra) return `${master} has ${lacking ?? 'nothing'} where ${slaves[at]} has ${extra ?? 'nothing'}`
  }
  return ''
}

function firstNotIn(lines: readonly string[], others: readonly string[]): string | undefined {
  const known = new Set(others)
  return lines.find(line => !known.has(line))
}

/** Each replica deletes its expired files itself, so the logs are compared from the latest start. */
async function readLogs(all: readonly Replica[]): Promise<string[][]> {
  const logs = await Promise.all(
    all.map(async ({ process }) => (await process.request({ command: 'readLog' })).records)
  )
  const start = Math.max(...logs.map(([first]) => first?.[0] ?? 0))
  return logs.map(records =>
    records
      .filter(([position]) => position >= start)
      .map(([position, size, checksum]) => `a record of ${size} bytes at ${position} with checksum ${checksum}`)
  )
}

async function readTables(world: World, { link: { address } }: Replica): Promise<string[]> {
  const lines = []
  const topics = []
  for await (const config of world.admin.topics.configs(address)) {
    lines.push(`topic ${JSON.stringify(config)}`)
    topics.push(config.topic)
  }
  for await (const config of world.admin.groups.configs(address)) lines.push(`group ${JSON.stringify(config)}`)
  return [...lines, ...(await Promise.all(topics.map(topic => readQueueEnds(world, address, topic)))).flat()]
}

/** `Admin` asks only masters for this. */
async function readQueueEnds({ remoting }: World, address: string, topic: string): Promise<string[]> {
  const request = { code: RequestCode.GET_TOPIC_STATS_INFO, extFields: { topic } }
  const { code, remark, body } = await remoting.invoke(address, request, { timeoutMs: 10_000 })
  if (code !== 0) throw new Error(`${address} has no statistics of topic ${topic}: ${remark}`)
  return ResponseBody.parse('the topic stats', body)
    .queues('offsetTable')
    .map(([{ queueId }, value]) => `${topic}:${queueId} up to ${new ResponseBody('a queue', value).long('maxOffset')}`)
}
