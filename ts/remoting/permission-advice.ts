import { denialOf, unreadableDeadLetterTopic } from '../causes.js'
import { quoted } from '../errors.js'
import { asArgument } from '../format.js'
import { RequestCode } from './request-code.js'

/** The action that a request needs on its topic or group (`@RocketMQAction` of Apache's request headers). Reads need `Get`. */
const ACTIONS: Readonly<Record<string, readonly number[]>> = {
  Pub: [
    RequestCode.SEND_MESSAGE,
    RequestCode.SEND_MESSAGE_V2,
    RequestCode.SEND_BATCH_MESSAGE,
    RequestCode.SEND_MESSAGE_ONCE,
    RequestCode.SEND_REPLY_MESSAGE_V2,
    RequestCode.END_TRANSACTION,
    RequestCode.RECALL_MESSAGE,
    RequestCode.SET_SCHEDULE,
    RequestCode.PAUSE_SCHEDULE,
    RequestCode.DELETE_SCHEDULE
  ],
  Sub: [
    RequestCode.PULL_MESSAGE,
    RequestCode.READ_MESSAGES,
    RequestCode.POP_MESSAGE,
    RequestCode.ACK_MESSAGE,
    RequestCode.BATCH_ACK_MESSAGE,
    RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
    RequestCode.POP_LITE_MESSAGE,
    RequestCode.LITE_SUBSCRIPTION_CTL,
    RequestCode.QUERY_CONSUMER_OFFSET,
    RequestCode.UPDATE_CONSUMER_OFFSET,
    RequestCode.HEART_BEAT,
    RequestCode.UNREGISTER_CLIENT,
    RequestCode.CONSUMER_SEND_MSG_BACK,
    RequestCode.GET_CONSUMER_LIST_BY_GROUP,
    RequestCode.LOCK_BATCH_MQ,
    RequestCode.UNLOCK_BATCH_MQ,
    RequestCode.CHECK_CLIENT_CONFIG,
    RequestCode.CONSUME_MESSAGE_DIRECTLY
  ],
  Create: [
    RequestCode.UPDATE_AND_CREATE_TOPIC,
    RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC,
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
  ],
  Update: [
    RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
    RequestCode.CLONE_GROUP_OFFSET,
    RequestCode.RESUME_CHECK_HALF_MESSAGE,
    RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN,
    RequestCode.SET_MESSAGE_REQUEST_MODE
  ],
  Delete: [RequestCode.DELETE_TOPIC_IN_BROKER, RequestCode.PURGE_TOPIC, RequestCode.DELETE_SUBSCRIPTIONGROUP]
}

/**
 * Advice for a response with code NO_PERMISSION (16).
 *
 * @param accessKey the user that signed the request; undefined when it was not signed
 * @param requestCode of the refused request
 * @returns undefined if there is none
 */
export function permissionAdvice(
  remark: string,
  accessKey: string | undefined,
  requestCode: number
): string | undefined {
  const deadLetters = unreadableDeadLetterTopic(remark)
  if (deadLetters !== undefined)
    return `allow that with rocketmq-native topics update ${asArgument(deadLetters)} --perm rw`
  const denial = denialOf(remark)
  if (denial?.cause === 'unsigned') return 'the broker requires signed requests: set the option credentials'
  if (accessKey === undefined) return undefined
  const signedAs = `signed with access key ${quoted(accessKey)}`
  if (denial?.cause === 'wrongSignature') return `${signedAs}: check that credentials.secretKey is this user's password`
  if (denial?.cause === 'unknownUser') {
    return `${signedAs}, which the broker does not know: create the user with rocketmq-native users create or mqadmin createUser`
  }
  if (denial?.cause === 'disabledUser') return `${signedAs}: enable the user with mqadmin updateUser -s enable`
  if (requestCode === RequestCode.READ_BACKUP) return `${signedAs}: a backup needs a super user`
  if (denial?.cause === 'resource') {
    const { kind, name, actions } = denial
    return `${signedAs}: grant it ${toGrant(requestCode, kind, actions)} on ${kind}${name}, with rocketmq-native acl grant or mqadmin createAcl`
  }
  return denial === undefined ? undefined : signedAs
}

/** What the broker has `named` counts, because a request may need more than its code shows. */
function toGrant(requestCode: number, kind: string, named: readonly string[]): string {
  const usual = kind === 'Topic' || kind === 'Group' ? actionOf(requestCode, kind) : undefined
  if (usual !== undefined && (named.length === 0 || named.includes(usual))) return `action ${usual}`
  return named.length === 0 ? 'access' : `action ${named.join(' or ')}`
}

function actionOf(requestCode: number, kind: 'Topic' | 'Group'): string {
  const action = Object.entries(ACTIONS).find(([, codes]) => codes.includes(requestCode))?.[0] ?? 'Get'
  // A send to a retry topic counts as consuming in its group.
  return action === 'Pub' && kind === 'Group' ? 'Sub' : action
}
