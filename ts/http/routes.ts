/** All routes, and the one that a path names. */
import { checkNotSystemTopic, checkTopic } from '../client/validators.js'
import type { Route, Target } from './call.js'
import { EVENTS } from './events.js'
import { decoded } from './parameters.js'
import { RECEIVE } from './receive/receive.js'
import { SETTLE } from './receive/settle.js'
import { SEND_BATCH } from './send/batch.js'
import { SEND_MESSAGE } from './send/message.js'

export const ROUTES: readonly Route[] = [SEND_MESSAGE, SEND_BATCH, RECEIVE, SETTLE, EVENTS]

const BY_PATH = new Map(ROUTES.map(route => [route.path, route]))
const PATH = /^\/v1\/topics\/([^/]+)(?:\/groups\/([^/]+))?(\/\w+)$/

/** @throws Problem or InvalidArgumentError if the topic's name is invalid */
export function routeOf(path: string, query: string): { route: Route; target: Target } | undefined {
  const [, topic, group, last] = PATH.exec(path) ?? []
  const route = last === undefined ? undefined : BY_PATH.get(group === undefined ? last : `/groups/{group}${last}`)
  if (route === undefined) return undefined
  const target = { topic: decoded(topic!), group: decoded(group ?? ''), query }
  checkTopic(target.topic)
  // They have the messages of all namespaces.
  checkNotSystemTopic(target.topic)
  return { route, target }
}
