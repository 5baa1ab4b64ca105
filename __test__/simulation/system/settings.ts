import * as fc from 'fast-check'
import { HOUR } from '../model/time.js'

export const RETENTION_MS = HOUR
/** It outlasts most outages. */
export const DEDUPLICATION_WINDOW_MS = RETENTION_MS / 2
export const LOG_FILE_BYTES = 128 * 1024
export const MAX_MESSAGE_BYTES = 72 * 1024

/** In seconds. */
const DELAY_LEVELS = {
  apache: [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200],
  few: [1, 5, 10],
  other: [2, 8, 15, 20, 3600, 14_400]
}

/** The settings that may change at a restart. */
export interface Settings {
  readonly flushDiskType: 'SYNC_FLUSH' | 'ASYNC_FLUSH'
  readonly timerPrecisionMs: number
  readonly timerRollWindowSlot: number
  readonly delayLevels: keyof typeof DELAY_LEVELS
}

export const SETTINGS = {
  flushDiskType: fc.constantFrom('SYNC_FLUSH', 'ASYNC_FLUSH'),
  timerPrecisionMs: fc.constantFrom(1000, 200),
  timerRollWindowSlot: fc.constantFrom(172_800, 600),
  delayLevels: fc.constantFrom('apache', 'few', 'other')
}

export function delayOfLevel({ delayLevels }: Settings, level: number): number {
  return DELAY_LEVELS[delayLevels].slice(0, level).at(-1)! * 1000
}

export function brokerConf({ delayLevels, ...settings }: Settings, ofMachine: object): string {
  return Object.entries({
    ...settings,
    brokerName: 'broker',
    ...ofMachine,
    messageDelayLevel: DELAY_LEVELS[delayLevels].map(seconds => `${seconds}s`).join(' '),
    // It follows another setting, because a choice of its own would give every fixed seed other steps.
    wireCompression: settings.timerPrecisionMs === 200,
    grpcPort: 0,
    autoCreateTopicEnable: false,
    recallMessageEnable: true,
    enablePropertyFilter: true,
    liteSubscriptionCheckTimeoutMills: 1e12,
    transactionCheckInterval: 5000,
    fileReservedTime: RETENTION_MS / HOUR,
    deleteWhen: Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';'),
    // Small files roll over and expire within a few steps.
    mappedFileSizeCommitLog: LOG_FILE_BYTES,
    maxMessageSize: MAX_MESSAGE_BYTES,
    mappedFileSizeConsumeQueue: 200,
    mappedFileSizeTimerLog: 4096,
    maxHashSlotNum: 64,
    maxIndexNum: 256
  })
    .map(([key, value]) => `${key}=${value}`)
    .join('\n')
}
