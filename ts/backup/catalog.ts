/** What a repository has: its files, and a summary of each snapshot. */
import { NUMBER_DIGITS, OtherKey, PlainSnapshot, type Repository, UnsignedSnapshot, isFileFault } from './repository.js'
import { type Copy, Series, inferredStore, isInferredFrom } from './series.js'
import { UNSIGNED_VARIABLE } from './signatures.js'
import {
  BROKERS,
  type BackupFile,
  type BrokerBackup,
  SNAPSHOTS,
  type Snapshot,
  bytesOf,
  compareStems,
  filesOf,
  numberOf,
  stemOf
} from './snapshot.js'

/** How many snapshots are downloaded at once, unless they are large. */
const BATCH_FILES = 16
const BATCH_BYTES = 4 * 1024 * 1024

/** A snapshot without its lists of files, of which many would not fit into memory. */
export interface ListedSnapshot {
  readonly file: BackupFile
  /** Its number and its time, as users name it. */
  readonly stem: string
  readonly time: string
  readonly copies: readonly Copy[]
}

/** A snapshot that cannot be read. */
export interface UnreadableSnapshot {
  readonly file: BackupFile
  readonly stem: string
  readonly fault: Error
  /** The fault with its remedy. */
  readonly explanation: string
}

/** Whether all files that it lists are there, with their sizes. */
export function isComplete({ copies }: ListedSnapshot): boolean {
  return copies.every(({ lacking }) => lacking === 0)
}

/** The snapshots of a repository at one moment. */
export class Catalog {
  /** The sizes of the brokers' files, by name. */
  readonly files = new Map<string, number>()
  /** Oldest first. */
  readonly snapshots: ListedSnapshot[] = []
  readonly unreadable: UnreadableSnapshot[] = []

  private constructor(readonly repository: Repository) {}

  /** @throws Error if the key opens none of the snapshots, because it is then the wrong one */
  static async load(repository: Repository): Promise<Catalog> {
    const catalog = new Catalog(repository)
    // A snapshot is written after its files, so in this order one that is being added never looks incomplete.
    const snapshots: BackupFile[] = []
    for await (const file of repository.list(SNAPSHOTS)) snapshots.push(file)
    for await (const { name, bytes } of repository.list(BROKERS)) catalog.files.set(name, bytes)
    await repository.signatures?.load()
    snapshots.sort((a, b) => compareStems(stemOf(a.name), stemOf(b.name)))
    for (const batch of inBatches(snapshots)) {
      const outcomes = await Promise.allSettled(batch.map(file => repository.readSnapshot(file)))
      for (const [index, outcome] of outcomes.entries()) {
        const file = batch[index]!
        if (outcome.status === 'fulfilled') catalog.add(file, outcome.value)
        else catalog.unreadable.push(asUnreadable(file, outcome.reason))
      }
    }
    catalog.#checkKey()
    repository.signatures?.warnOfAccepted(snapshots.map(({ name }) => name))
    return catalog
  }

  /** The number of the next snapshot. */
  get nextNumber(): number {
    // Anybody may have named an unreadable one, and a huge number would have no successor.
    const plausible = this.unreadable.filter(({ stem }) => numberOf(stem) < 10 ** NUMBER_DIGITS)
    const numbers = [...this.snapshots, ...plausible].map(({ stem }) => numberOf(stem))
    return numbers.reduce((highest, number) => Math.max(highest, number), 0) + 1
  }

  /** Takes note of a snapshot whose number is the highest so far. */
  add(file: BackupFile, { time, brokers }: Snapshot): ListedSnapshot {
    const stem = stemOf(file.name)
    const listed = { file, stem, time, copies: brokers.map(broker => this.#copyOf(stem, broker)) }
    let index = this.snapshots.length
    while (index > 0 && isOlder(listed, this.snapshots[index - 1]!)) index--
    this.snapshots.splice(index, 0, listed)
    return listed
  }

  /** The copies of a broker, oldest first. */
  copiesOf(brokerName: string): Copy[] {
    return this.snapshots.flatMap(({ copies }) => copies.filter(copy => copy.brokerName === brokerName))
  }

  /** The series of each broker, as the snapshots are now. */
  series(): Map<string, Series> {
    const names = new Set(this.snapshots.flatMap(({ copies }) => copies.map(({ brokerName }) => brokerName)))
    return new Map([...names].map(name => [name, new Series(this.copiesOf(name))]))
  }

  /** Explains a place of which no snapshot can be read, if the key is the cause. */
  #checkKey(): void {
    const faults = this.unreadable.map(({ fault }) => fault)
    // The key has opened an unsigned one.
    if (this.snapshots.length > 0 || faults.some(fault => fault instanceof UnsignedSnapshot)) return
    const locked = faults.findLast(fault => fault instanceof OtherKey)
    if (locked !== undefined)
      throw new OtherKey(`${locked.message}. If that key is lost, use another directory or prefix for new backups`)
    const plain = faults.findLast(fault => fault instanceof PlainSnapshot)
    if (plain !== undefined)
      throw new Error(
        `${plain.message}. Leave the key out for this location, and use another directory or prefix for encrypted backups`
      )
  }

  #copyOf(snapshot: string, broker: BrokerBackup): Copy {
    const { brokerName, time, groups, continues = [], replaces = [], stateMs, messages, log } = broker
    const files = filesOf([broker])
    return {
      snapshot,
      brokerName,
      time,
      store: broker.store ?? this.#inferStore(broker),
      groups,
      continues,
      replaces,
      stateMs,
      messages,
      bytes: bytesOf(files),
      lacking: files.filter(({ name, bytes }) => this.files.get(name) !== bytes).length,
      firstFile: log.at(0),
      lastFile: log.at(-1)
    }
  }

  #inferStore(broker: BrokerBackup): string {
    const earlier = new Series(this.copiesOf(broker.brokerName)).lasts.findLast(copy => isInferredFrom(copy, broker))
    return earlier?.store ?? inferredStore(broker.state.name)
  }
}

/** @throws the error, unless it concerns only this snapshot */
function asUnreadable(file: BackupFile, error: unknown): UnreadableSnapshot {
  if (!isFileFault(error)) throw error
  return { file, stem: stemOf(file.name), fault: error, explanation: explain(error) }
}

/** Only a damaged snapshot is of no use to anybody, so no other is to be deleted while it can be opened. */
function explain(fault: Error): string {
  if (fault instanceof OtherKey) return `${fault.message}, or delete that file if the key is lost`
  if (fault instanceof PlainSnapshot) return `${fault.message}. It is no part of this backup, so move it elsewhere`
  if (fault instanceof UnsignedSnapshot)
    return (
      `${fault.message}. If release 0.6.0 wrote it, set ${UNSIGNED_VARIABLE}=accept until a backup has signed it. If ` +
      'it is none of your backups, move it elsewhere'
    )
  return `${fault.message}. Get another copy of it, or delete that file`
}

/**
 * Whether a snapshot is older than one with a lower number. The numbers start again on a new backup machine, and a sync
 * tool may have joined both directories. A clock alone could be wrong, so the log has to say the same.
 */
function isOlder(snapshot: ListedSnapshot, other: ListedSnapshot): boolean {
  if (snapshot.time >= other.time) return false
  return snapshot.copies.some(own => other.copies.some(copy => isAhead(copy, own)))
}

function isAhead(copy: Copy, other: Copy): boolean {
  return copy.store === other.store && (copy.lastFile?.end ?? 0) > (other.lastFile?.end ?? 0)
}

function* inBatches(files: readonly BackupFile[]): Generator<BackupFile[], void, void> {
  let batch: BackupFile[] = []
  for (const file of files) {
    batch.push(file)
    if (batch.length < BATCH_FILES && bytesOf(batch) < BATCH_BYTES) continue
    yield batch
    batch = []
  }
  yield batch
}
