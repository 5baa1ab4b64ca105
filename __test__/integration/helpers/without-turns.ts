import type { RPCHook } from '../../../ts/index.js'

/** Makes this broker treat lite pops as Apache's and earlier releases do, which know no turns. */
export const WITHOUT_TURNS: RPCHook = {
  doBeforeRequest: (_address, { extFields }) => void delete extFields['maxPerName'],
  doAfterResponse: (_address, _request, { extFields }) => void Reflect.deleteProperty(extFields, 'takesTurns')
}
