import { BrokerError, type ErrorReason, InvalidArgumentError } from '../../errors.js'
import { parseFastJson } from '../../route/fast-json.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { ResponseBody } from '../requests/response-body.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice, RequestParts } from '../requests/requests.js'
import { hasResponseCode, orIfUnsupported } from '../requests/requests.js'
import { type Change, anyMaster, readEachState, type StateChange, changeState, surveyState } from './state-changes.js'
import type { OutdatedBroker } from './state-copies.js'

/** A broker user (`remoting/protocol/body/UserInfo.java`). */
export interface User {
  readonly username: string
  /** `Super` users have every permission. */
  readonly userType: 'Super' | 'Normal'
  readonly userStatus: 'enable' | 'disable'
}

/** The settings of a user. Omitted ones stay unchanged. */
export interface UserSettings {
  readonly password?: string
  /** @default 'Normal' */
  readonly userType?: User['userType']
  /** @default 'enable' */
  readonly userStatus?: User['userStatus']
}

/** Allows or denies actions on a resource (`remoting/protocol/body/AclInfo.java`). */
export interface Policy {
  /** Such as `Topic:Orders`, `Group:billing`, `Topic:Order*` or `*`. */
  readonly resource: string
  /** Such as `Pub`, `Sub`, `Create`, `Update`, `Delete`, `Get`, `List`, `All`. */
  readonly actions: readonly string[]
  readonly decision: 'Allow' | 'Deny'
  /** Source addresses or ranges, such as `192.168.0.0/24`. @default any address */
  readonly sourceIps?: readonly string[]
}

/** The policies of one subject. */
export interface AccessRules {
  /** `User:name` */
  readonly subject: string
  readonly policies: readonly Policy[]
}

/** The result of a change of users or policies. */
export type AccessChange = StateChange

/**
 * Users and policies of brokers with ACL 2.0; `admin.access`. A cluster of this package has one set of them, whichever
 * of its brokers is chosen. Apache's brokers do not replicate users, so there a change goes to every master and slave
 * of the cluster, or of the chosen brokers. If it fails on some, the error names them. Reads go to the first master.
 */
export class AccessAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /** Creates a user. @throws BrokerError if the user already exists */
  async createUser(
    username: string,
    settings: UserSettings & { readonly password: string },
    where: BrokerChoice = {}
  ): Promise<AccessChange> {
    if (!settings.password) throw new InvalidArgumentError('a user needs a password')
    const body = { userType: 'Normal', ...settings, username }
    const wasMade: Change['wasMade'] = async ({ address }, refusal) => {
      if (reasonOf(refusal) !== 'exists') return false
      const there = { brokers: [address], signal: where.signal }
      const present = (await this.users({ ...there, filter: username })).find(user => user.username === username)
      return present?.userType === body.userType && (await this.hasPassword(username, body.password, there)) === true
    }
    return this.#change(RequestCode.AUTH_CREATE_USER, { fields: { username }, body }, where, wasMade)
  }

  /** Changes the given settings of a user. */
  async updateUser(username: string, settings: UserSettings, where: BrokerChoice = {}): Promise<AccessChange> {
    return this.#change(RequestCode.AUTH_UPDATE_USER, { fields: { username }, body: { ...settings, username } }, where)
  }

  /** Deletes a user and its policies. */
  async deleteUser(username: string, where: BrokerChoice = {}): Promise<AccessChange> {
    return this.#change(RequestCode.AUTH_DELETE_USER, { fields: { username } }, where, isGone)
  }

  /** Lists users. @param where `filter` keeps the names that contain it */
  async users(where: BrokerChoice & { readonly filter?: string } = {}): Promise<User[]> {
    const responses = await this.#list(RequestCode.AUTH_LIST_USER, { filter: where.filter }, where)
    return responses.map(user => ({
      username: user.text('username'),
      userType: user.text('userType') as User['userType'],
      userStatus: user.text('userStatus') as User['userStatus']
    }))
  }

  /**
   * Whether a user exists and has this password. It needs the same permissions as changing the password.
   *
   * @returns undefined if the broker cannot check passwords, like those of earlier releases of this package
   */
  async hasPassword(username: string, password: string, where: BrokerChoice = {}): Promise<boolean | undefined> {
    const { address } = await anyMaster(this.#requests, where)
    const fields = { username }
    const checked = this.#requests.call(address, RequestCode.CHECK_PASSWORD, { fields, body: { password } }, where)
    return orIfUnsupported<boolean | undefined>(
      checked.then(({ matches }) => matches),
      async () => {
        // Apache's broker returns the password itself.
        const { body } = await this.#requests.invoke(address, RequestCode.AUTH_GET_USER, { fields }, where)
        if (body.length === 0) return false
        const stored = ResponseBody.parse('the user', body).text('password')
        return stored === '' ? undefined : stored === password
      }
    )
  }

  /** Sets policies of a subject (`User:name`). They replace its existing policies for the same resources. */
  async allow(subject: string, policies: readonly Policy[], where: BrokerChoice = {}): Promise<AccessChange> {
    const entries = policies.map(policy => ({ sourceIps: [], ...policy }))
    const request = { fields: { subject }, body: { subject, policies: [{ policyType: 'Custom', entries }] } }
    // It merges into the policies that the subject has (`AuthorizationMetadataManagerImpl.java#createAcl`).
    return this.#change(RequestCode.AUTH_CREATE_ACL, request, where)
  }

  /**
   * Removes policies of a subject.
   *
   * @param where `resource` limits this to one resource; by default all are removed. With `onlyDefaults`, it removes only that
   *   resource's `Default` policies, which hold the default permissions of an account imported from ACL 1.0
   */
  async revoke(
    subject: string,
    where: BrokerChoice & { readonly resource?: string; readonly onlyDefaults?: boolean } = {}
  ): Promise<AccessChange> {
    const { resource, onlyDefaults } = where
    if (onlyDefaults && resource === undefined) throw new InvalidArgumentError('onlyDefaults needs a resource')
    // A request removes a resource from one type of policy, and accounts imported from ACL 1.0 also have `Default` ones.
    const list = (one: BrokerChoice): Promise<ResponseBody[]> =>
      this.#list(RequestCode.AUTH_LIST_ACL, { subjectFilter: subject }, one)
    const all = resource === undefined ? [] : (await readEachState(this.#requests, where, list)).found
    const found = all
      .filter(rules => rules.text('subject') === subject)
      .flatMap(rules => rules.objects('policies'))
      .filter(policy => policy.objects('entries').some(entry => entry.text('resource') === resource))
      .map(policy => policy.text('policyType'))
    const types = [...new Set(found)]
    const remove = (policyType: string | undefined): Promise<AccessChange> =>
      this.#change(RequestCode.AUTH_DELETE_ACL, { fields: { subject, resource, policyType } }, where, isGone)
    if (onlyDefaults) return remove('Default')
    for (const policyType of types.slice(0, -1)) await remove(policyType)
    return remove(types.at(-1))
  }

  /** Lists policies by subject. @param where `subject` and `resource` filter by substring */
  async rules(
    where: BrokerChoice & { readonly subject?: string; readonly resource?: string } = {}
  ): Promise<AccessRules[]> {
    const fields = { subjectFilter: where.subject, resourceFilter: where.resource }
    const responses = await this.#list(RequestCode.AUTH_LIST_ACL, fields, where)
    return responses.map(rules => ({
      subject: rules.text('subject'),
      policies: rules.objects('policies').flatMap(policy =>
        policy.objects('entries').map(entry => ({
          resource: entry.text('resource'),
          actions: entry.texts('actions'),
          decision: entry.text('decision') as Policy['decision'],
          sourceIps: entry.texts('sourceIps')
        }))
      )
    }))
  }

  /**
   * The brokers whose users, quotas or settings differ from the cluster's, or that could not be asked. Apache's are
   * never listed.
   */
  async outdatedBrokers(where: BrokerChoice = {}): Promise<readonly OutdatedBroker[]> {
    return (await surveyState(this.#requests, where)).outdated()
  }

  #change(
    code: number,
    request: RequestParts,
    where: BrokerChoice,
    wasMade?: Change['wasMade']
  ): Promise<AccessChange> {
    const send = ({ address }: BrokerAt, more: object = {}): Promise<RemotingCommand> =>
      this.#requests.invoke(address, code, { ...request, fields: { ...request.fields, ...more } }, where)
    const toMaster = (master: BrokerAt, fields: object, isRepeat: boolean): Promise<RemotingCommand> => {
      // With an old route, a former master would take the change as a slave does, and then lose it.
      const asMaster = master.brokerName !== master.address
      return send(master, { ...fields, ...(asMaster && { asMaster }), ...(isRepeat && { isRepeated: true }) })
    }
    return changeState(
      this.#requests,
      { isOfUsers: true, wasMade, toMaster, toReplica: replica => send(replica) },
      where
    )
  }

  async #list(
    code: number,
    fields: RequestParts['fields'],
    where: BrokerChoice & AdminCallOptions
  ): Promise<ResponseBody[]> {
    const { address } = await anyMaster(this.#requests, where)
    try {
      const { body } = await this.#requests.invoke(address, code, { fields: fields! }, where)
      const list = body.length === 0 ? [] : parseFastJson(body, 'the list')
      return (list as unknown[]).map(value => new ResponseBody('the list', value))
    } catch (error) {
      if (hasResponseCode(error, ResponseCode.USER_NOT_EXIST, ResponseCode.POLICY_NOT_EXIST)) return []
      throw error
    }
  }
}

function reasonOf(error: Error): ErrorReason | undefined {
  return error instanceof BrokerError ? error.reason : undefined
}

async function isGone(_broker: BrokerAt, refusal: Error): Promise<boolean> {
  return reasonOf(refusal) === 'notFound'
}
