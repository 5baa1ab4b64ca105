import { saysNoRule } from '../causes.js'
import { RequestCode, ResponseCode } from './request-code.js'
import type { RemotingCommand } from './types.js'

/**
 * Whether Apache's authorization has no rule for a request. From 5.5.1 on, a broker or proxy refuses such a request
 * after it has authenticated the sender, even a super user (`auth/authorization/AuthorizationEvaluator.java`).
 */
export function lacksRule({ code, remark }: RemotingCommand): boolean {
  const isRefusal = code === ResponseCode.NO_PERMISSION || code === ResponseCode.SYSTEM_ERROR
  return isRefusal && saysNoRule(remark)
}

/** What a server without authorization responds instead, so that no caller has to know of that refusal. */
export function withoutAuthorization(refusal: RemotingCommand, requestCode: number | undefined): RemotingCommand {
  // Only a heartbeat without groups lacks a rule. It registers nothing, and its credentials have been accepted.
  if (requestCode === RequestCode.HEART_BEAT) return { ...refusal, code: ResponseCode.SUCCESS, remark: undefined }
  return { ...refusal, code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED }
}
