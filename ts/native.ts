/**
 * The only file that loads the addon; everything native passes through here.
 *
 * @packageDocumentation
 */
export {
  NativeChannels,
  NativeClock,
  compress,
  compressAsync,
  crc32,
  createSelfSigned,
  decodeFrame,
  decodePulledBody,
  decodeRecordBytes,
  decompress,
  encodeFrame,
  encodeRecordBytes,
  openMessageStore,
  readBrokerConf,
  rebuildStore,
  startBroker,
  startLogging,
  startNameServer,
  verifyStore,
  writeLiteQueues
} from '#binding'
export type {
  NativeBroker,
  NativeBrokerConf,
  NativeCredentials,
  NativeFrame,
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
