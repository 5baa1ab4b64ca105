import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { GroupLag } from '../../admin/groups/lag.js'
import { unlessRefused } from '../../admin/requests/requests.js'
import type { DroppedMessages, PurgeOptions, StoredMessages, WaitingCopies } from '../../admin/topics/retention.js'
import { counted, grouped, localTime, size } from '../../format.js'
import { time } from '../arguments.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { confirm, show, yesOption } from './command.js'

/** The flags that {@link withPurgeFlags} adds. */
export interface PurgeFlags extends AdminCommandOptions {
  readonly before: number
  readonly dryRun?: true
  readonly includeWaiting?: true
}

/** Adds the flags that `topics purge` and `dlq discard` share. */
export function withPurgeFlags(command: Command): Command {
  return command
    .requiredOption('--before <time>', 'stored before this time: now, 7d (ago), 2026-01-31T10:30', text => time(text))
    .option('--dry-run', 'only print what would be dropped')
    .addOption(yesOption())
}

/**
 * Previews a purge, asks, and prints what was dropped.
 *
 * @param noun and `owner` name the messages, as in "3 dead letters of group billing"
 */
export async function confirmAndPurge(
  terminal: Terminal,
  purge: (options: PurgeOptions) => Promise<DroppedMessages>,
  noun: string,
  owner: string,
  flags: PurgeFlags
): Promise<void> {
  const { before, dryRun = false, includeWaiting } = flags
  const cutoff = localTime(before)
  const text = (dropped: DroppedMessages): string =>
    `${messagesText(dropped, noun, owner)} stored before ${cutoff}${brokersText(dropped.brokers)}` +
    (includeWaiting && dropped.waiting ? `, with ${waitingText(dropped.waiting)}` : '')
  const preview = await purge({ before, includeWaiting, dryRun: true })
  const dropsAny = preview.messages > 0 || (includeWaiting && preview.waiting !== undefined)
  if (!dryRun && dropsAny) await confirm(terminal, `Drop ${text(preview)}?`, flags)
  await show(
    terminal,
    flags,
    // Also if the preview is empty: this may repeat a purge that the replicas had not confirmed.
    async () => (dryRun ? preview : purge({ before, includeWaiting })),
    dropped => [
      `${dryRun ? 'would drop' : 'dropped'} ${text(dropped)}`,
      ...(dropped.waiting && !includeWaiting
        ? [`still to be delivered: ${waitingText(dropped.waiting)}; topics purge --include-waiting drops them too`]
        : [])
    ]
  )
}

/** Such as "2 delayed messages and 1 retry". */
export function waitingText({ delayed, retries, isPartial }: WaitingCopies): string {
  return `${isPartial ? 'at least ' : ''}${counted(delayed, 'delayed message')} and ${countedRetries(retries)}`
}

export function countedRetries(count: number): string {
  return `${grouped(count)} ${count === 1 ? 'retry' : 'retries'}`
}

/** A POP job that waits for its first retry is in no retry topic yet, and counts as in flight. */
export function inFlightOf(queues: GroupLag['queues']): number {
  return queues.reduce((sum, { inflight }) => sum + inflight.toNumber(), 0)
}

/** An addition to what a deletion takes with it; empty for none. */
export function inFlightText(count: number): string {
  return count === 0 ? '' : ` (${counted(count, 'message')} running or waiting for a first retry)`
}

/** The delayed messages and retries of a topic. Undefined if it has none, or a broker does not count them. */
export async function waitingFor(admin: Admin, topic: string): Promise<WaitingCopies | undefined> {
  return (await unlessRefused(admin.topics.purge(topic, { before: Infinity, dryRun: true })))?.waiting
}

/** Such as "3 messages of topic Orders (1 KiB, the oldest from …)". */
export function messagesText(
  { messages, bytes, oldestTimestamp }: StoredMessages,
  noun: string,
  owner: string
): string {
  const details = messages === 0 ? '' : ` (${size(bytes)}, the oldest from ${localTime(oldestTimestamp)})`
  return `${counted(messages, noun)} of ${owner}${details}`
}

/** Names the brokers that were reached. The name servers forget a stopped broker, so only the user can notice that one is missing. */
export function brokersText(names: readonly string[]): string {
  return names.length === 0 ? '' : ` on ${names.length === 1 ? 'broker' : 'brokers'} ${names.join(', ')}`
}
