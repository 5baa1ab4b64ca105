/** `restore --topic` */
import type { Catalog } from '../../backup/catalog.js'
import { chooseNode } from '../../backup/restore.js'
import { type RestoredTopic, type TopicProgress, restoreTopic } from '../../backup/topic/restore.js'
import { SourceTopic, brokersWith } from '../../backup/topic/source.js'
import { type TopicModel, createIfMissing } from '../../backup/topic/target.js'
import { checkNotSystemTopic, checkTopic } from '../../client/validators.js'
import { FIRST_CONTACT_MS, waitOut } from '../../client/wait-out.js'
import { counted, grouped, size } from '../../format.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { PermName } from '../../route/topic-route-data.js'
import { withAdmin } from '../admin/command.js'
import type { ConnectionFlags } from '../connection.js'
import type { Terminal } from '../terminal.js'
import { type ChoiceFlags, chooseListed } from './choice.js'
import { Progress, printWarning } from './progress.js'
import { shownTime, warnOfGaps } from './report.js'

/** The flags of `restore` that go with `--topic`. */
export interface TopicFlags extends ChoiceFlags, ConnectionFlags {
  readonly as?: string
  readonly cluster?: string
}

/** A pull of the target may come from a cold disk. */
const REQUEST_TIMEOUT_MS = 30_000

const NOT_RESTORED =
  "not restored: the groups' offsets, their retries and dead letters, open transactions, and the topic's schedules, " +
  'quotas and permissions. The messages have new offsets and store times, so a group may get them again; ' +
  '"offsets reset" moves it'

/** Shows one step after the other. */
class Steps implements TopicProgress, Disposable {
  readonly #terminal: Terminal
  #progress: Progress

  constructor(terminal: Terminal) {
    this.#terminal = terminal
    this.#progress = new Progress(terminal)
  }

  begin(text: string, unit: 'messages' | 'bytes' = 'bytes'): void {
    this.#progress[Symbol.dispose]()
    this.#terminal.printError(text)
    this.#progress = new Progress(this.#terminal, unit === 'bytes' ? size : grouped)
  }

  readonly update = (count: number, total: number): void => this.#progress.update(count, total);

  [Symbol.dispose](): void {
    this.#progress[Symbol.dispose]()
  }
}

/** Brings a topic of a snapshot back into a running cluster. */
export async function restoreOneTopic(
  terminal: Terminal,
  catalog: Catalog,
  topic: string,
  flags: TopicFlags
): Promise<void> {
  const { as: target = topic, cluster } = flags
  checkRestorable(topic)
  checkRestorable(target)
  const { source, model } = await findSource(terminal, catalog, topic, flags)
  const restored = await withAdmin(
    terminal,
    flags,
    async admin => {
      const brokers = await waitOut(FIRST_CONTACT_MS, () => createIfMissing(admin, target, model, cluster))
      if (brokers !== undefined) reportCreation(terminal, source, model, target, brokers)
      using steps = new Steps(terminal)
      return await restoreTopic(admin, source, target, steps)
    },
    REQUEST_TIMEOUT_MS
  )
  report(terminal, restored, target)
}

function checkRestorable(topic: string): void {
  checkTopic(topic)
  checkNotSystemTopic(topic)
  if (topic.startsWith(RETRY_PREFIX))
    throw new Error(`topic ${topic} has the retries of a group, which only a restore with --data brings back`)
}

async function findSource(
  terminal: Terminal,
  catalog: Catalog,
  topic: string,
  flags: ChoiceFlags
): Promise<{ source: SourceTopic; model: TopicModel }> {
  const { repository } = catalog
  const listed = await chooseListed(terminal, catalog, flags)
  const whole = await repository.readSnapshot(listed.file)
  const brokers = flags.broker === undefined ? whole.brokers : chooseNode(whole, flags.broker)
  warnOfGaps(terminal, { ...whole, brokers }, flags.broker)
  const source = await SourceTopic.find(repository, brokers, topic)
  const older = 'list the snapshots with "snapshots", and pass --snapshot with one from before the deletion'
  if (source === undefined)
    throw new Error(`snapshot ${listed.stem} has no topic ${topic}. Check the name; if the topic was deleted, ${older}`)
  terminal.printError(`taking snapshot ${listed.stem} of ${shownTime(whole.time)}`)
  if (source.hasPredecessor)
    printWarning(
      terminal,
      `topic ${topic} was deleted and created again before this snapshot. For its earlier messages, ${older}`
    )
  const notChosen = whole.brokers.filter(({ brokerName }) => !brokers.some(each => each.brokerName === brokerName))
  const names = [...source.configs.keys(), ...(await brokersWith(repository, notChosen, topic))]
  const wasOnAll = names.length === whole.brokers.length
  return { source, model: { configs: [...source.configs.values()], brokers: wasOnAll ? undefined : names } }
}

function reportCreation(
  terminal: Terminal,
  { topic, isStatic }: SourceTopic,
  model: TopicModel,
  target: string,
  brokers: readonly string[]
): void {
  terminal.printError(`created topic ${target} with the settings of the snapshot, on ${brokers.join(', ')}`)
  const lacking = model.brokers?.filter(name => !brokers.includes(name)) ?? []
  if (lacking.length > 0)
    printWarning(
      terminal,
      `topic ${topic} was only on some brokers, but this cluster has no ${lacking.join(', ')}, so ${target} is on all`
    )
  if (isStatic)
    printWarning(
      terminal,
      `topic ${topic} was a static topic, and its queue mapping is not restored: ${target} is an ordinary one`
    )
  if (model.configs.some(({ perm }) => (perm & PermName.READ) === 0 || (perm & PermName.WRITE) === 0))
    printWarning(
      terminal,
      `topic ${target} allows reads and writes, which it did not in the snapshot; see "topics update"`
    )
}

function report(terminal: Terminal, { stored, skipped, unconfirmed, leftOut }: RestoredTopic, topic: string): void {
  terminal.print(
    `stored ${counted(stored, 'message')} in topic ${topic}, and skipped ${grouped(skipped)} that it had already`
  )
  if (unconfirmed > 0)
    printWarning(
      terminal,
      `the broker has not confirmed the flush or replication of ${counted(unconfirmed, 'message')}; ` +
        'run this again after a crash or failover'
    )
  if (leftOut.damaged > 0)
    printWarning(
      terminal,
      `left out ${counted(leftOut.damaged, 'damaged message')}; an older snapshot may have intact copies`
    )
  if (leftOut.delayed > 0)
    printWarning(
      terminal,
      `left out ${leftOut.hasAllDelayed ? '' : 'at least '}${counted(leftOut.delayed, 'delayed message')} ` +
        'that had yet to be delivered; a broker on a directory from "restore --data" delivers those'
    )
  if (leftOut.expired > 0)
    terminal.printError(`left out ${counted(leftOut.expired, 'message')} of lite topics that had expired`)
  terminal.printErrorWrapped(NOT_RESTORED)
}
