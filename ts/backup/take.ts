/** Takes the backup of a running cluster. */
import type { Admin } from '../admin/admin.js'
import { parseProperties } from '../admin/requests/properties.js'
import { ORDER_TOPIC_CONFIG } from '../admin/topics/topics.js'
import { AdminRequests, type BrokerAt, type BrokerChoice, hasResponseCode } from '../admin/requests/requests.js'
import { ResponseBody } from '../admin/requests/response-body.js'
import { ConnectionError, RouteError, TimeoutError, toError } from '../errors.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { pause } from '../timers.js'
import { copyBroker } from './broker-copy.js'
import type { Catalog, ListedSnapshot } from './catalog.js'
import { findReplaced, isContinued } from './lineage.js'
import { laterFiles } from './prune.js'
import { withCurrentKey } from './rekey.js'
import { Series, logIdOf } from './series.js'
import type { BrokerBackup, Snapshot } from './snapshot.js'
import { OutdatedState, Source } from './source.js'
import { Uploads } from './uploads.js'

/** With the pauses between them, enough for a failover or a restart. */
const MAX_ATTEMPTS = 20
const RETRY_PAUSE_MS = 1_000
/** A page of 4 MiB may come from a cold disk. Other requests keep the usual timeout, because a node may hang. */
const PAGE_TIMEOUT_MS = 30_000

/** What to copy, and the callbacks for progress and warnings. */
export interface BackupOptions extends BrokerChoice {
  /** Of the user that signs the requests. */
  readonly password: string | undefined
  /** Receives the bytes that are done, and those of the whole backup. */
  readonly onProgress: (done: number, total: number) => void
  readonly onWarning: (text: string) => void
  /** Brokers of earlier snapshots that are gone for good. */
  readonly forgotten: readonly string[]
  /** Other series whose snapshots are to be removed. */
  readonly forgottenStores: readonly string[]
}

/** A backup that is complete. */
export interface TakenBackup {
  readonly listed: ListedSnapshot
  readonly snapshot: Snapshot
  /** Of the messages that no earlier backup had. */
  readonly newBytes: number
}

/** The caller holds the lock of the repository. @throws RouteError if a replica group has no master */
export async function takeBackup(admin: Admin, catalog: Catalog, options: BackupOptions): Promise<TakenBackup> {
  let newBytes = 0
  let hasBegun = false
  let masters: readonly BrokerAt[] = []
  const earlierFiles = new Set(catalog.files.keys())
  for (let attempt = 1; ; attempt++) {
    try {
      masters = await findMasters(admin, options)
      const sources = await openSources(admin, masters)
      hasBegun = true
      // Older snapshots are removed by this time, so one clock that is ahead must not set it.
      const time = new Date(Math.min(Date.now(), ...sources.map(({ summary }) => summary.timeMs))).toISOString()
      const copied = await copyBrokers(sources, catalog, options, bytes => (newBytes += bytes))
      const brokers = [...copied.map(broker => ({ time, ...broker })), ...(await notCopied(catalog, sources, options))]
      const nameServer = await nameServerState(admin)
      const snapshot = { time, brokers, nameServer, laterFiles: await laterFiles(catalog, earlierFiles) }
      const file = await catalog.repository.addSnapshot(catalog.nextNumber, snapshot)
      await Promise.all(sources.map(source => reportComplete(admin, source, options)))
      return { listed: catalog.add(file, snapshot), snapshot, newBytes }
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !mayPass(error)) throw error
      // A master that has never responded may be down for good, so only its successor is worth another attempt.
      hasBegun ||= await hasAnyMoved(admin, masters)
      if (!hasBegun) throw error
      options.onWarning(`going on from a new state: ${toError(error).message}`)
      await pause(RETRY_PAUSE_MS)
    }
  }
}

/** Resolves once all their files are stored. */
async function copyBrokers(
  sources: readonly Source[],
  catalog: Catalog,
  options: BackupOptions,
  onNewBytes: (bytes: number) => void
): Promise<Omit<BrokerBackup, 'time'>[]> {
  const objects = await Promise.all(sources.map(source => source.objects()))
  const sizes = [
    ...sources.map(({ summary }) => summary.logEnd - summary.logStart),
    ...objects.flat().map(({ bytes }) => bytes)
  ]
  const total = sizes.reduce((sum, bytes) => sum + bytes, 0)
  let done = 0
  const onProgress = (bytes: number, newBytes: number): void => {
    done += bytes
    onNewBytes(newBytes)
    options.onProgress(done, total)
  }
  await using uploads = new Uploads(catalog)
  const brokers: Omit<BrokerBackup, 'time'>[] = []
  for (const [index, source] of sources.entries()) {
    const context = { source, repository: catalog.repository, uploads, onProgress, onWarning: options.onWarning }
    const copies = catalog.copiesOf(source.summary.brokerName)
    const broker = await copyBroker(context, objects[index]!, new Series(copies), options.password)
    const replaces = await findReplaced(source, catalog.repository, copies, broker, options.forgottenStores)
    brokers.push({ ...broker, replaces })
  }
  await uploads.finish()
  return brokers
}

/** The backup is good whether or not the broker learns of it. */
async function reportComplete({ requests }: Admin, source: Source, { onWarning }: BackupOptions): Promise<void> {
  await source.complete(requests).catch((error: unknown) => {
    const { brokerName } = source.summary
    onWarning(
      `the backup is complete, but broker ${brokerName} may not have recorded its time: ${toError(error).message}`
    )
  })
}

/** A broker that is down or was not asked for keeps its last backup, which may be the only copy of its messages. */
async function notCopied(
  catalog: Catalog,
  sources: readonly Source[],
  { forgotten, forgottenStores, onWarning }: BackupOptions
): Promise<BrokerBackup[]> {
  const done = new Set([...forgotten, ...sources.map(({ summary }) => summary.brokerName)])
  const others = catalog.snapshots.at(-1)?.copies.filter(({ brokerName }) => !done.has(brokerName)) ?? []
  const brokers: BrokerBackup[] = []
  for (const newest of others) {
    const { brokerName } = newest
    if (forgottenStores.includes(newest.store)) continue
    // A store keeps its id when its broker gets another name, as a standby may when it takes over.
    const renamed = sources.find(({ summary }) => summary.store === logIdOf(newest.store))
    if (renamed !== undefined && (await isContinued(renamed, catalog.repository, newest))) continue
    const copies = catalog.copiesOf(brokerName)
    const series = new Series(copies)
    const complete = copies.findLast(({ store, lacking }) => lacking === 0 && series.of(store) === newest.store)
    if (complete === undefined) onWarning(`broker ${brokerName} was not copied, and has no complete earlier backup`)
    // Even an incomplete copy stays listed, so that its remaining files are not pruned.
    const copy = complete ?? newest
    const { file } = catalog.snapshots.find(listed => listed.copies.includes(copy))!
    const snapshot = await catalog.repository.readSnapshot(file)
    const repeated = { ...snapshot.brokers.find(broker => broker.brokerName === brokerName)!, store: copy.store }
    brokers.push(await withCurrentKey(catalog, repeated, onWarning))
  }
  return brokers
}

function mayPass(error: unknown): boolean {
  return (
    [OutdatedState, ConnectionError, TimeoutError, RouteError].some(kind => error instanceof kind) ||
    hasResponseCode(error, ResponseCode.PULL_OFFSET_MOVED, ResponseCode.SERVICE_NOT_AVAILABLE)
  )
}

/** A backup that lacks a replica group must not pass for a whole one. */
async function findMasters(admin: Admin, choice: BrokerChoice): Promise<BrokerAt[]> {
  const [down] = choice.brokers === undefined ? await admin.replicas.unregistered() : []
  if (down !== undefined)
    throw new RouteError(
      `no replica of broker ${down} runs; start one, or name the other brokers with --broker. If it is gone for ` +
        'good, remove its replicas with "replicas remove"'
    )
  return admin.requests.chosen(choice)
}

async function hasAnyMoved({ requests }: Admin, masters: readonly BrokerAt[]): Promise<boolean> {
  const now = await Promise.all(masters.map(master => requests.broker(master.brokerName, {}).catch(() => master)))
  return now.some(({ address }, index) => address !== masters[index]!.address)
}

/** All states are read at once, so that the replica groups are of the same moment. */
async function openSources({ requests }: Admin, masters: readonly BrokerAt[]): Promise<Source[]> {
  const forPages = new AdminRequests(() => requests.instance, PAGE_TIMEOUT_MS, requests.report)
  const sources = await Promise.all(masters.map(master => Source.open(forPages, master)))
  return sources.toSorted((a, b) => a.summary.brokerName.localeCompare(b.summary.brokerName))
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
