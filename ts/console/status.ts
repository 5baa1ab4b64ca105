import {
  ClientErrorCode,
  ConnectionError,
  InvalidArgumentError,
  NotSupportedError,
  RocketMQError,
  RouteError,
  TimeoutError
} from '../errors.js'

/** The HTTP status for an error. With 503 the page says that a server of the cluster cannot be reached. */
export function statusOf(error: Error): number {
  if (isOutage(error)) return 503
  if (error instanceof InvalidArgumentError) return 400
  if (error instanceof RouteError) return 404
  return error instanceof NotSupportedError ? 501 : 502
}

function isOutage(error: Error): boolean {
  if (error instanceof ConnectionError || error instanceof TimeoutError) return true
  if (!(error instanceof RocketMQError)) return false
  return error.outage || error.clientErrorCode === ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION
}
