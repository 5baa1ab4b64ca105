import { ClientStateError } from '../errors.js'

/** The lifecycle state of a producer, consumer or client instance (`common/ServiceState.java`). */
export const ServiceState = {
  /** Created, not started. */
  CREATE_JUST: 'CREATE_JUST',
  /** Started and usable. */
  RUNNING: 'RUNNING',
  /** Shut down; create a new one to continue. */
  SHUTDOWN_ALREADY: 'SHUTDOWN_ALREADY',
  /** The start is still in progress, or it has failed and `start()` can be called again. */
  START_FAILED: 'START_FAILED'
} as const
/** One of {@link ServiceState}. */
export type ServiceState = (typeof ServiceState)[keyof typeof ServiceState]

/** The error for a call before `start()` or after the shutdown. */
export function notRunning(what: string, state: ServiceState): ClientStateError {
  const advice = {
    CREATE_JUST: 'call start() and await it first',
    START_FAILED: 'its start failed or is still in progress; await start()',
    SHUTDOWN_ALREADY: 'it was shut down; create a new one',
    RUNNING: ''
  }[state]
  return new ClientStateError(`the ${what} is not running: ${advice}`)
}

/** The error for a `start()` while another one is in progress, or after one has succeeded. */
export function notStartable(what: string, state: ServiceState): ClientStateError {
  const reason = {
    CREATE_JUST: '',
    START_FAILED: 'its start is still in progress; await that call',
    SHUTDOWN_ALREADY: 'it was shut down; create a new one',
    RUNNING: 'it is already running'
  }[state]
  return new ClientStateError(`the ${what} can be started only once: ${reason}`)
}
