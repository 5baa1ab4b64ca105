import { bool, int, oneOf } from '../options.js'

/**
 * Limits on sends in flight (`client/producer/DefaultMQProducer.java`). Java applies them only to sends with callbacks,
 * and disables them by default. Here they apply to all sends and are enabled. A batch counts as one send.
 */
export const BACK_PRESSURE_OPTIONS = {
  /**
   * Enforces `backPressureForAsyncSendNum` and `backPressureForAsyncSendSize`. If disabled, only the transport's own
   * limits apply, and sends beyond them fail.
   * @default true
   */
  enableBackpressureForAsyncMode: bool(true),
  /** Maximum number of sends in flight. @default 32768 */
  backPressureForAsyncSendNum: int(32_768, 10),
  /** Maximum body bytes in flight. The send that crosses the limit is still admitted. @default 104857600 */
  backPressureForAsyncSendSize: int(100 * 1024 * 1024, 1024 * 1024),
  /**
   * What a send does at the limits: `'wait'` queues it until its timeout, `'fail'` rejects it with a `BusyError`.
   * @default 'wait'
   */
  onBackPressure: oneOf(['wait', 'fail'], 'wait')
}
