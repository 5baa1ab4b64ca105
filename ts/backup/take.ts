/** Takes the backup of a running cluster. */
import type { Admin } from '../admin/admin.js'
import { parseProperties } from '../admin/properties.js'
import { ORDER_TOPIC_CONFIG } from '../admin/topics.js'
import { type BrokerChoice, hasResponseCode } from '../admin/requests.js'
import { ResponseBody } from '../admin/response-body.js'
import { ConnectionError, RouteError, TimeoutError, toError } from '../errors.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { pause } from '../timers.js'
import { BrokerCopy } from './broker-copy.js'
import type { BackupDirectory, BrokerBackup, Snapshot } from './directory.js'
import { OutdatedState, Source } from './source.js'

/** With the pauses between them, enough for a failover or a restart. */
const MAX_ATTEMPTS = 20
const RETRY_PAUSE_MS = 1_000

/** What to copy, and the callbacks for progress and warnings. */
export interface BackupOptions extends BrokerChoice {
  /** Of the user that signs the requests. */
  readonly password: string | undefined
  /** Receives the bytes that are done, and those of the whole backup. */
  readonly onProgress: (done: number, total: number) => void
  readonly onWarning: (text: string) => void
  /** Brokers of earlier snapshots that are gone for good. */
  readonly forgotten: readonly string[]
}

/** A backup that is complete. */
export interface TakenBackup {
  readonly name: string
  readonly snapshot: Snapshot
  /** Of messages. */
  readonly copiedBytes: number
}

/** The caller holds the lock of the directory. @throws RouteError if a replica group has no master */
export async function takeBackup(
  admin: Admin,
  directory: BackupDirectory,
  options: BackupOptions
): Promise<TakenBackup> {
  let [copiedBytes, hasBegun] = [0, false]
  for (let attempt = 1; ; attempt++) {
    try {
      const sources = await openSources(admin, options)
      hasBegun = true
      // Older snapshots are removed by this time, so one clock that is ahead must not set it.
      const time = new Date(Math.min(Date.now(), ...sources.map(({ summary }) => summary.timeMs))).toISOString()
      const objects = await Promise.all(sources.map(source => source.objects()))
      const sizes = [
        ...sources.map(({ summary }) => summary.logEnd - summary.logStart),
        ...objects.flat().map(({ bytes }) => bytes)
      ]
      const [total, brokers] = [sizes.reduce((sum, bytes) => sum + bytes, 0), new Array<BrokerBackup>()]
      let done = 0
      const onBytes = (count: number, isNew: boolean): void => {
        if (isNew) copiedBytes += count
        options.onProgress((done += count), total)
      }
      for (const [index, source] of sources.entries()) {
        const copy = new BrokerCopy(source, directory, onBytes, options.onWarning)
        brokers.push({ time, ...(await copy.run(objects[index]!, options.password)) })
      }
      brokers.push(...(await notCopied(directory, brokers, options.forgotten)))
      const snapshot = { time, brokers, nameServer: await nameServerState(admin) }
      const name = await directory.addSnapshot(snapshot)
      await Promise.all(sources.map(source => reportComplete(source, options)))
      return { name, snapshot, copiedBytes }
    } catch (error) {
      if (!hasBegun || attempt === MAX_ATTEMPTS || !mayPass(error)) throw error
      options.onWarning(`going on from a new state: ${toError(error).message}`)
      await pause(RETRY_PAUSE_MS)
    }
  }
}

/** The backup is good whether or not the broker learns of it. */
async function reportComplete(source: Source, { onWarning }: BackupOptions): Promise<void> {
  await source.complete().catch((error: unknown) => {
    const { brokerName } = source.summary
    onWarning(`the backup is complete, but broker ${brokerName} has not recorded its time: ${toError(error).message}`)
  })
}

/** A broker that is down or was not asked for keeps its last backup, which may be the only copy of its messages. */
async function notCopied(
  directory: BackupDirectory,
  copied: readonly BrokerBackup[],
  forgotten: readonly string[]
): Promise<BrokerBackup[]> {
  const done = new Set([...forgotten, ...copied.map(({ brokerName }) => brokerName)])
  return (await directory.latestIntact())?.brokers.filter(({ brokerName }) => !done.has(brokerName)) ?? []
}

function mayPass(error: unknown): boolean {
  return (
    [OutdatedState, ConnectionError, TimeoutError, RouteError].some(kind => error instanceof kind) ||
    hasResponseCode(error, ResponseCode.PULL_OFFSET_MOVED, ResponseCode.SERVICE_NOT_AVAILABLE)
  )
}

/** All states are read at once, so that the replica groups are of the same moment. */
async function openSources(admin: Admin, choice: BrokerChoice): Promise<Source[]> {
  const masters = await admin.requests.chosen(choice)
  if (choice.brokers === undefined) await checkNoneIsDown(admin)
  const sources = await Promise.all(masters.map(master => Source.open(admin.requests, master)))
  return sources.toSorted((a, b) => a.summary.brokerName.localeCompare(b.summary.brokerName))
}

/** Name servers forget a broker whose replicas are all down, and a backup without it must not pass for a whole one. */
async function checkNoneIsDown(admin: Admin): Promise<void> {
  const [registered, controllers] = await Promise.all([admin.brokers.list(), admin.replicas.controllers()])
  const known = controllers.flatMap(({ brokerNames = [] }) => brokerNames)
  const missing = known.find(name => !registered.some(({ brokerName }) => brokerName === name))
  if (missing !== undefined)
    throw new RouteError(`no replica of broker ${missing} runs; start one, or name the other brokers with --broker`)
}

/** Name servers do not replicate, so a replaced one lacks what the others have. */
async function nameServerState({ nameServers, requests }: Admin): Promise<object | undefined> {
  const request = { fields: { namespace: ORDER_TOPIC_CONFIG } }
  const all = await Promise.allSettled(
    requests.nameServers.map(address => requests.invoke(address, RequestCode.GET_KVLIST_BY_NAMESPACE, request, {}))
  )
  const ordered = { ...(await nameServers.values(ORDER_TOPIC_CONFIG)) }
  for (const { value } of all.filter(each => each.status === 'fulfilled'))
    Object.assign(ordered, ResponseBody.parse('the values', value.body).textEntries('table'))
  if (Object.keys(ordered).length === 0) return undefined
  const { body } = await requests.invokeNameServer(RequestCode.GET_NAMESRV_CONFIG, {}, {})
  const orderMessageEnable = parseProperties(body.toString())['orderMessageEnable'] === 'true'
  return { configTable: { [ORDER_TOPIC_CONFIG]: ordered }, settings: { orderMessageEnable } }
}
