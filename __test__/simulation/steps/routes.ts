import { RequestCode } from '../../../ts/remoting/request-code.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'

/** Sends the first message of a topic, and looks its route up. The broker creates only retry topics by itself here. */
export async function sendToNewTopic({ cluster, model, remoting, trace, wait }: World): Promise<void> {
  const topic = `%RETRY%first-${model.next()}`
  using client = new StaleClient(cluster.master.link.address)
  const { code, remark } = await wait.during('a first send', client.send(topic, 'first'))
  if (code !== 0) return trace.count('first send refused', `${code} ${remark}`)
  const lookup = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic } }
  const route = await remoting.invoke(cluster.nameServers[0].address, lookup, { timeoutMs: 10_000 })
  if (route.code !== 0) throw new Violation('routed', `${topic}: ${route.remark}`)
  trace.count('first send routed', topic)
}
