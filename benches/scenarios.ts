import { backup } from './backup.js'
import { clusterScenario } from './cluster.js'
import { deduplication } from './deduplication.js'
import { cold } from './e2e/cold/scenario.js'
import { compare } from './e2e/compare/scenario.js'
import { drain } from './e2e/drain/scenario.js'
import { memory } from './e2e/memory.js'
import { nodeClients } from './e2e/node-clients/scenario.js'
import { pairs } from './e2e/pairs.js'
import { production } from './e2e/production/scenario.js'
import { real, replicated } from './e2e/real/scenario.js'
import { sustained } from './e2e/real/sustained.js'
import { secure } from './e2e/secure.js'
import { wire } from './e2e/wire/scenario.js'
import { features } from './features/scenario.js'
import { flush } from './flush.js'
import { grpc } from './grpc.js'
import { growth } from './growth/scenario.js'
import { links } from './links/scenario.js'
import { lite } from './lite/scenario.js'
import { micro } from './micro/scenario.js'
import { pop } from './pop/scenario.js'
import { proxyJobs } from './proxy-jobs/scenario.js'
import { quotas } from './quotas.js'
import { replication } from './replication.js'
import { retention } from './retention.js'
import type { Scenario } from './runner/scenario.js'
import { storeEngine } from './store/engine/scenario.js'
import { store } from './store/scenario.js'
import { gateway } from './gateway.js'
import { tunnel } from './tunnel.js'
import { workloads } from './workloads/scenario.js'

/** By their names on the command line. */
export const SCENARIOS: Readonly<Record<string, Scenario<unknown>>> = {
  real,
  compare,
  'node-clients': nodeClients,
  production,
  replicated,
  drain,
  cold,
  store,
  pairs,
  secure,
  sustained,
  workloads,
  pop,
  'proxy-jobs': proxyJobs,
  grpc,
  features,
  'store-engine': storeEngine,
  micro,
  replication,
  cluster: clusterScenario,
  deduplication,
  lite,
  retention,
  backup,
  quotas,
  flush,
  tunnel,
  gateway,
  links,
  wire,
  memory,
  growth
}
