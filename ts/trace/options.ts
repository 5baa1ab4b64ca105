import { bool, int, oneOf, optionalStr } from '../options.js'

/** Options of message trace (`client/ClientConfig.java`). */
export const TRACE_OPTIONS = {
  /**
   * Records each sent or consumed message in the trace topic, for `mqadmin queryMsgTraceById` and dashboards.
   * @default false
   */
  enableTrace: bool(false),
  /** The trace topic. @default 'RMQ_SYS_TRACE_TOPIC' */
  traceTopic: optionalStr(),
  /** Records per trace message. Values above 20 are treated as 20. @default 10 */
  traceMsgBatchNum: int(10, 1),
  /** With `'CLOUD'`, the trace topic is `rmq_sys_TRACE_DATA_` followed by the broker's region. @default 'LOCAL' */
  accessChannel: oneOf(['LOCAL', 'CLOUD'], 'LOCAL')
}
