/**
 * The only file that loads the addon; everything native passes through here.
 *
 * @packageDocumentation
 */
export {
  NativeChannels,
  NativeClock,
  NativeRestore,
  checkBackupRecords,
  checkBackupState,
  checkMigration,
  compress,
  compressAsync,
  continueCrc32,
  crc32,
  createSelfSigned,
  decodeFrame,
  decodePulledBody,
  decodeRecordBytes,
  decompress,
  encodeFrame,
  encodeRecordBytes,
  findUnreplicated,
  limitMemory,
  openMessageStore,
  readBrokerConf,
  readSecurity,
  readSetting,
  rebuildStore,
  rejoinStore,
  startBroker,
  startLogging,
  startNameServer,
  takeOverStore,
  tryLock,
  unsealUsers,
  verifyStore,
  writeLiteQueues
} from '#binding'
export type {
  NativeBroker,
  NativeBrokerConf,
  NativeCredentials,
  NativeFrame,
  NativeLock,
  NativeMessageStore,
  NativeNameServer,
  NativePlacement,
  NativeRecord,
  NativeRecoveryProgress,
  NativeShutdownSummary,
  NativeStoredQueue,
  NativeTls,
  NativeVerifyReport
} from '#binding'
