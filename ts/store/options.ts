import { ConfigError, quoted } from '../errors.js'
import type { NativeRecoveryProgress } from '../native.js'
import {
  type OptionsInput,
  type OptionsOf,
  bool,
  custom,
  int,
  oneOf,
  optionalFunction,
  optionalInt,
  str
} from '../options.js'
import { pathOf } from '../paths.js'

/** Options of {@link MessageStore.open}. The equivalent Apache settings are in brackets. */
export const STORE_OPTIONS = {
  /** The store directory as a path or a `file:` URL, created if missing [`storePathRootDir`]. Required. */
  directory: custom<string, string | URL>('', (key, given) => {
    const path = pathOf(key, given)
    if (typeof path === 'string' && path !== '' && !path.includes('\n')) return path
    throw new ConfigError(`option ${key} must be a directory path, not ${quoted(given)}`)
  }),
  /** Opens the store without writing, creating or locking any file, also beside a writer. @default false */
  readOnly: bool(false),
  /**
   * With `'SYNC_FLUSH'`, `put()` waits for an fdatasync; otherwise only for the page cache [`flushDiskType`].
   * @default 'ASYNC_FLUSH'
   */
  flushDiskType: oneOf(['ASYNC_FLUSH', 'SYNC_FLUSH'] as const, 'ASYNC_FLUSH'),
  /**
   * How long `put()` waits for the fdatasync before it returns `FLUSH_DISK_TIMEOUT`, in milliseconds
   * [`syncFlushTimeout`].
   * @default 5000
   */
  syncFlushTimeoutMs: int(5_000, 1, 2 ** 31 - 1),
  /**
   * Interval of background commit log flushes, in milliseconds. A read-only store sees a message once it is flushed
   * [`flushIntervalCommitLog`].
   * @default 500
   */
  flushIntervalMs: int(500, 1, 2 ** 31 - 1),
  /**
   * Size of a commit log file, in bytes [`mappedFileSizeCommitLog`].
   * @default the size of existing files, else 1 GiB
   */
  commitLogFileBytes: optionalInt(1_024, 2 ** 31 - 1),
  /**
   * Size of a consume queue file, in bytes [`mappedFileSizeConsumeQueue`].
   * @default the size of existing files, else 6,000,000
   */
  consumeQueueFileBytes: optionalInt(20, 2 ** 40),
  /**
   * Retention of a commit log file after its last write, in hours. Expired files are deleted between 4:00 and 5:00
   * local time. As on a broker, files are deleted earlier if the disk fills up [`fileReservedTime`].
   * @default none: nothing is deleted
   */
  fileReservedTimeHours: optionalInt(0, 2 ** 31 - 1),
  /**
   * Disk usage in percent above which puts are rejected. With 100 they are accepted until a write fails
   * [`diskSpaceWarningLevelRatio`].
   * @default 90, and puts resume at 85
   */
  diskFullRatio: optionalInt(1, 100),
  /** Reports the progress of crash recovery: at the start of each phase, then at most every 200 ms. @default none */
  onRecovery: optionalFunction<(progress: NativeRecoveryProgress) => void>(),
  /** Maximum body size, in bytes [`maxMessageSize`]. @default 4194304 */
  maxMessageBytes: int(4 * 1024 * 1024, 1, 2 ** 30),
  /** Default born host and store host of messages, as `ip:port`. @default '127.0.0.1:10911' */
  storeHost: str('127.0.0.1:10911')
}

/** The options of {@link MessageStore.open}. @interface */
export type MessageStoreOptions = OptionsInput<typeof STORE_OPTIONS> & { directory: string | URL }

/** The checked options. */
export type StoreSettings = OptionsOf<typeof STORE_OPTIONS>
