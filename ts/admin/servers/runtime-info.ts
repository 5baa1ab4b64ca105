/** Reads a broker's runtime information, which is a table of texts. */
import type { NodeFacts, OwnFacts, ReplicationFacts } from '../../remoting/bodies.js'

/** The keys that are read of those in `AdminBrokerProcessor.java#prepareRuntimeInfo`. */
type ApacheKey =
  | 'bootTimestamp'
  | 'brokerVersionDesc'
  | 'commitLogDirCapacity'
  | 'commitLogDiskRatio'
  | 'consumeQueueDiskRatio'
  | 'earliestMessageTimeStamp'
  | 'getTransferedTps'
  | 'getTransferredTps'
  | 'msgPutTotalTodayMorning'
  | 'msgPutTotalTodayNow'
  | 'putTps'
  | 'runtime'

/** Each entry may be missing, because the broker may be Apache's or of another release. */
export type RuntimeInfo = {
  readonly [Key in ApacheKey | keyof OwnFacts | keyof ReplicationFacts | keyof NodeFacts]?: string
}

/** What this package's broker reports as wrong in its runtime information. Apache's has no such fields. */
export function brokerProblems(runtime: RuntimeInfo): {
  stalled?: string
  dropped?: string
  removed?: string
  ignored?: string
  blocked?: string
  damaged?: string
  repaired?: string
} {
  const { stalledServices = '', droppedMessages = '0', lastDropReason } = runtime
  const { removedMessages = '0', lastRemovalReason, ignoredRetention = '' } = runtime
  const { blockedSchedules = '0', blockedScheduleCauses } = runtime
  const { damagedPlaces = '0', repairedPlaces = '0', lastDamage = '' } = runtime
  const last = lastDamage === '' ? '' : `; last: ${lastDamage}`
  return {
    ...(Number(damagedPlaces) > 0
      ? { damaged: `has damage in ${damagedPlaces} place(s) of its store that is not repaired${last}` }
      : Number(repairedPlaces) > 0 && {
          repaired: `has repaired damage in ${repairedPlaces} place(s) of its store since it started${last}`
        }),
    ...(stalledServices !== '' && { stalled: `has stalled background tasks: ${stalledServices}` }),
    ...(Number(droppedMessages) > 0 && {
      dropped: `has dropped ${droppedMessages} of its waiting messages since it started; last cause: ${lastDropReason}`
    }),
    ...(Number(removedMessages) > 0 && {
      removed: `has removed ${removedMessages} of its messages before the end of their retention since it started; last: ${lastRemovalReason}`
    }),
    ...(Number(blockedSchedules) > 0 && {
      blocked: `cannot fire ${blockedSchedules} of its schedules: ${blockedScheduleCauses}`
    }),
    ...(ignoredRetention !== '' && { ignored: `ignores a retention attribute of these topics: ${ignoredRetention}` })
  }
}

/** What keeps a broker from storing or acknowledging messages. A slave's role is not counted. */
export function sendObstacle(runtime: RuntimeInfo): { readonly isDisk: boolean; readonly text: string } | undefined {
  const { sendObstacle: kind = '', sendObstacleDescription: description, brokerId = '0', masterEpoch = '0' } = runtime
  if (kind === '' || kind === 'not_master') return undefined
  const isDisk = kind === 'disk'
  // With fixed roles there is no election, and a master stores what its slaves do not confirm.
  const effect =
    brokerId !== '0'
      ? 'cannot write'
      : isDisk || masterEpoch !== '0'
        ? 'accepts no sends'
        : 'responds to sends with FLUSH_SLAVE_TIMEOUT'
  return { isDisk, text: `${effect}: ${description}` }
}

/** Whether runtime information comes from this package's broker. Its version reads like Apache's. */
export function isNativeBroker(runtime: RuntimeInfo): boolean {
  return runtime.droppedMessages !== undefined
}
