/** Turns the two kinds of gRPC status into the errors that a broker's refusal would have caused. */
import { BrokerError, ConnectionError, NotSupportedError } from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { Decoded } from './protobuf.js'

/** The methods of `apache.rocketmq.v2.MessagingService` that are used, each with the request that it stands for. */
const REQUEST_CODES = {
  Telemetry: RequestCode.HEART_BEAT,
  Heartbeat: RequestCode.HEART_BEAT,
  NotifyClientTermination: RequestCode.UNREGISTER_CLIENT,
  ReceiveMessage: RequestCode.POP_MESSAGE,
  AckMessage: RequestCode.ACK_MESSAGE,
  ChangeInvisibleDuration: RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
  ForwardMessageToDeadLetterQueue: RequestCode.CONSUMER_SEND_MSG_BACK
} as const

export type Method = keyof typeof REQUEST_CODES

/** The values of `Code` in `apache/rocketmq/v2/definition.proto` that are treated apart. */
export const Code = {
  OK: 20000,
  ILLEGAL_FILTER_EXPRESSION: 40010,
  INVALID_RECEIPT_HANDLE: 40013,
  UNRECOGNIZED_CLIENT_TYPE: 40015,
  UNAUTHORIZED: 40100,
  FORBIDDEN: 40300,
  MESSAGE_NOT_FOUND: 40401,
  TOPIC_NOT_FOUND: 40402,
  CONSUMER_GROUP_NOT_FOUND: 40403,
  TOO_MANY_REQUESTS: 42900,
  INTERNAL_ERROR: 50000,
  NOT_IMPLEMENTED: 50100
} as const

const RESPONSE_CODES: ReadonlyMap<number, number> = new Map([
  [Code.ILLEGAL_FILTER_EXPRESSION, ResponseCode.SUBSCRIPTION_PARSE_FAILED],
  [Code.INVALID_RECEIPT_HANDLE, ResponseCode.NO_MESSAGE],
  [Code.UNAUTHORIZED, ResponseCode.NO_PERMISSION],
  [Code.FORBIDDEN, ResponseCode.NO_PERMISSION],
  [Code.TOPIC_NOT_FOUND, ResponseCode.TOPIC_NOT_EXIST],
  [Code.CONSUMER_GROUP_NOT_FOUND, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST],
  [Code.TOO_MANY_REQUESTS, ResponseCode.SYSTEM_BUSY]
])

/** The values of the trailer `grpc-status` that are treated apart. */
const GrpcStatus = { INVALID_ARGUMENT: 3, PERMISSION_DENIED: 7, UNIMPLEMENTED: 12, UNAUTHENTICATED: 16 } as const

/** The proxy has one code for a broker that is away, for a client that it has forgotten, and for most refusals. */
export class ProxyError extends BrokerError {
  override readonly retryable = true
}

/** The code of a `Status` message. */
export function codeOf(status: Decoded): number {
  return status.number(1)
}

/** The error for a `Status` message whose code is not OK. */
export function errorOfStatus(address: string, method: Method, status: Decoded): Error {
  const code = codeOf(status)
  const remark = `${status.text(2)} (gRPC code ${code})`
  if (code === Code.NOT_IMPLEMENTED) return notImplemented(address, method, remark)
  if (code >= Code.INTERNAL_ERROR || code === Code.UNRECOGNIZED_CLIENT_TYPE) {
    return new ProxyError(ResponseCode.SYSTEM_ERROR, remark, address, REQUEST_CODES[method])
  }
  const responseCode = RESPONSE_CODES.get(code) ?? ResponseCode.INVALID_PARAMETER
  return new BrokerError(responseCode, remark, address, REQUEST_CODES[method])
}

/** The error for a call that has ended with a `grpc-status` other than 0. */
export function errorOfCall(address: string, method: Method, status: number, text: string): Error {
  switch (status) {
    case GrpcStatus.INVALID_ARGUMENT:
      return new BrokerError(ResponseCode.INVALID_PARAMETER, text, address, REQUEST_CODES[method])
    case GrpcStatus.PERMISSION_DENIED:
    case GrpcStatus.UNAUTHENTICATED:
      return new BrokerError(ResponseCode.NO_PERMISSION, text, address, REQUEST_CODES[method])
    case GrpcStatus.UNIMPLEMENTED:
      return notImplemented(address, method, text)
    default:
      return new ConnectionError(`the proxy ${address} ended ${method} with gRPC status ${status}: ${text}`, address)
  }
}

export const WITHOUT_POP = 'connect to the name server behind the proxy, or use a PushConsumer in PULL mode'

function notImplemented(address: string, method: Method, text: string): Error {
  return new NotSupportedError(`the proxy ${address} does not support ${method}: ${text}; ${WITHOUT_POP}`)
}
