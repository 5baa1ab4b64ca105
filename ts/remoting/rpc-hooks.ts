import { type RocketMQError, asRocketMQError, toError } from '../errors.js'
import { SOON } from '../timers.js'
import { RequestCode } from './request-code.js'
import type { HookedRequest, RPCHook } from './rpc-hook.js'
import type {
  PullListener,
  PullRequest,
  PulledBatch,
  RequestWaiter,
  RemotingCommand,
  RemotingRequest
} from './types.js'

const EMPTY = Buffer.alloc(0)

/** The hooks of a client, called in turn (`remoting/netty/NettyRemotingAbstract.java#doBeforeRpcHooks`). */
export class RPCHooks {
  readonly #hooks: readonly RPCHook[]

  constructor(hooks: readonly RPCHook[]) {
    this.#hooks = hooks
  }

  /** Passes a request to the hooks, and returns the request to send. */
  before(address: string, request: RemotingRequest): HookedRequest {
    const seen: HookedRequest = { ...request, extFields: { ...request.extFields } }
    for (const hook of this.#hooks) hook.doBeforeRequest(address, seen)
    // A send's number holds only for its own topic and queue. In another, the broker would take it for a late one.
    if (isRedirected(request, seen)) delete seen.extFields['series']
    return seen
  }

  /** Passes its response to the hooks. */
  after(address: string, request: HookedRequest, response: RemotingCommand): void {
    for (const hook of this.#hooks) hook.doAfterResponse(address, request, response)
  }

  /** Runs the hooks around a pull. They see the response without its messages, and a hook that throws fails the pull. */
  aroundPull(
    request: PullRequest,
    listener: PullListener,
    pull: (seen: PullRequest, hooked: PullListener) => void
  ): void {
    const { address, extFields } = request
    let seen: HookedRequest
    try {
      seen = this.before(address, { code: RequestCode.PULL_MESSAGE, extFields })
    } catch (error) {
      return void SOON.then(() => listener.onFailed(toError(error)))
    }
    // Not a promise, because only a listener that is called at once can leave the records in the addon.
    const onPulled = (batch: PulledBatch): void => {
      try {
        this.after(address, seen, pullResponse(batch))
      } catch (error) {
        return listener.onFailed(toError(error))
      }
      listener.onPulled(batch)
    }
    pull(
      { ...request, extFields: seen.extFields },
      { onPart: part => listener.onPart?.(part), onPulled, onFailed: error => listener.onFailed(error) }
    )
  }

  /** Runs the hooks around a request. */
  async around(
    address: string,
    request: RemotingRequest,
    invoke: (seen: RemotingRequest) => Promise<RemotingCommand>
  ): Promise<RemotingCommand> {
    const seen = this.before(address, request)
    const response = await invoke(seen)
    this.after(address, seen, response)
    return response
  }
}

function pullResponse(batch: PulledBatch): RemotingCommand {
  const extFields = {
    nextBeginOffset: batch.nextBeginOffset.toString(),
    minOffset: batch.minOffset.toString(),
    maxOffset: batch.maxOffset.toString(),
    suggestWhichBrokerId: String(batch.suggestWhichBrokerId)
  }
  return { code: batch.code, version: 0, remark: batch.remark, extFields, body: EMPTY }
}

/** A send whose response goes to the hooks first. */
export class HookedSend implements RequestWaiter {
  readonly isEnded = true
  readonly #waiter: RequestWaiter
  readonly #hooks: RPCHooks
  readonly #address: string
  readonly #request: HookedRequest

  constructor(waiter: RequestWaiter, hooks: RPCHooks, address: string, request: HookedRequest) {
    this.#waiter = waiter
    this.#hooks = hooks
    this.#address = address
    this.#request = request
  }

  onResponse(entry: number, response: RemotingCommand): void {
    try {
      this.#hooks.after(this.#address, this.#request, response)
    } catch (error) {
      this.#waiter.onFailed(entry, asRocketMQError(error))
      return
    }
    this.#waiter.onResponse?.(entry, response)
  }

  onFailed(entry: number, error: RocketMQError): void {
    this.#waiter.onFailed(entry, error)
  }
}

function isRedirected({ extFields: given }: RemotingRequest, { extFields: changed }: HookedRequest): boolean {
  return given?.['series'] !== undefined && ['b', 'e'].some(name => String(given[name]) !== String(changed[name]))
}
