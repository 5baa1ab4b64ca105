// The steps before an upgrade. They read the live objects themselves, because Argo CD renders the chart
// without `lookup`. They need only the Node.js of the image, so they work with every version of the broker.
import { readFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

const { NAME, NAMESPACE, TOKEN_FILE, KUBERNETES_SERVICE_HOST: HOST, KUBERNETES_SERVICE_PORT: PORT } = process.env
/** Kubernetes promises a valid certificate for this host, and not for kubernetes.default.svc. */
const API_SERVER = `https://${isIPv6(HOST) ? `[${HOST}]` : HOST}:${PORT}`
const REPLICAS = Number(process.env.REPLICAS)
const REPLICA_GROUPS = Number(process.env.REPLICA_GROUPS)
const WAIT_MS = Number(process.env.WAIT_SECONDS) * 1_000
const POLL_MS = 1_000
const REQUEST_TIMEOUT_MS = 30_000
const CONFLICT = 409
const MANAGER = 'rocketmq-native-upgrade'
const STATEFUL_SET = `/apis/apps/v1/namespaces/${NAMESPACE}/statefulsets/${NAME}`
const CORE = `/api/v1/namespaces/${NAMESPACE}`
const NODES_MANUAL = 'see "Changing the number of nodes" in docs/operate/kubernetes-upgrades.md'

/** Resolves with the object, or with undefined if there is none. */
async function request(method, path, body) {
  const response = await fetch(API_SERVER + path, {
    method,
    headers: {
      authorization: `Bearer ${readFileSync(TOKEN_FILE, 'utf8')}`,
      'content-type': 'application/merge-patch+json'
    },
    ...(body && { body: JSON.stringify(body) }),
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS)
  })
  if (response.status === 404) return undefined
  if (response.ok) return response.json()
  const { status } = response
  throw Object.assign(new Error(`${method} ${path} failed with ${status}: ${await response.text()}`), { status })
}

function patch(change) {
  return request('PATCH', `${STATEFUL_SET}?fieldManager=${MANAGER}`, change)
}

/** As long as this script owns a field, Helm's server-side apply refuses to change it. */
async function disownFields() {
  for (; ; await pause(POLL_MS)) {
    const { resourceVersion, managedFields } = (await request('GET', STATEFUL_SET)).metadata
    const others = managedFields.filter(({ manager }) => manager !== MANAGER)
    try {
      return await patch({ metadata: { resourceVersion, managedFields: others } })
    } catch (error) {
      // The controller writes the status at the same time.
      if (error.status !== CONFLICT) throw error
    }
  }
}

/**
 * Pods of the charts before 0.6.0 probe /ready, which fails on all of them while one is away. Kubernetes 1.37 would
 * then delete them all at once, and a new pod cannot replicate with them either.
 */
const isTooOld = pod => pod?.spec.containers.some(each => each.readinessProbe?.httpGet?.path === '/ready') ?? false

function isReady(pod) {
  if (pod === undefined || pod.metadata.deletionTimestamp) return false
  return pod.status.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') ?? false
}

/** The pods by their ordinals, with undefined for one that does not exist. */
const readPods = () =>
  Promise.all(Array.from({ length: REPLICAS }, (_, ordinal) => request('GET', `${CORE}/pods/${NAME}-${ordinal}`)))

/** Refuses what templates/checks.yaml refuses where `lookup` works. Resolves with the StatefulSet, if there is one. */
async function checkValues() {
  const set = await request('GET', STATEFUL_SET)
  const replicas = Number(set?.spec.selector.matchLabels['rocketmq-native/nodes'] ?? REPLICAS)
  if (replicas !== REPLICAS)
    throw new Error(`replicas cannot change from ${replicas} to ${REPLICAS} in an upgrade: ${NODES_MANUAL}`)
  const isOfEarlierChart = set !== undefined && !set.metadata.annotations?.['rocketmq-native/allow-unsecured']
  if (isOfEarlierChart && process.env.GENERATES_SECRETS === 'true') {
    throw new Error(
      `${NAME} has run without users or without TLS, and its clients would be locked out: upgrade with allowUnsecured: true to keep it as it is`
    )
  }
  const groups = Number(set?.metadata.annotations?.['rocketmq-native/replica-groups'] ?? REPLICA_GROUPS)
  if (groups > REPLICA_GROUPS) {
    throw new Error(
      `replicaGroups cannot be lowered from ${groups} to ${REPLICA_GROUPS}, because each group has messages of its own`
    )
  }
  if (REPLICAS === 1 && (await request('GET', `${CORE}/persistentvolumeclaims/data-${NAME}-1`)))
    throw new Error(`the volume data-${NAME}-1 is left of three nodes: set replicas: 3, or ${NODES_MANUAL}`)
  return set
}

async function awaitReadyPods() {
  for (const deadlineMs = performance.now() + WAIT_MS; ; await pause(POLL_MS)) {
    const pods = await readPods()
    const down = pods.flatMap((pod, ordinal) => (isReady(pod) ? [] : `${NAME}-${ordinal}`))
    if (down.length === 0) return
    if (performance.now() < deadlineMs) continue
    throw new Error(
      `not ready: ${down.join(', ')}. An upgrade could now stop a pod that the cluster needs, so nothing was changed. ` +
        'Upgrade when all pods are ready, or set upgrade.repair if they need the new values for that.'
    )
  }
}

async function check() {
  const set = await checkValues()
  if (set === undefined || REPLICAS === 1) return
  if ((await readPods()).some(isTooOld)) {
    throw new Error(
      `${NAME} has pods of a chart before 0.6.0, which cannot be replaced one at a time, so nothing was changed. ` +
        'Upgrade to the chart and image of 0.6.0 first.'
    )
  }
  await awaitReadyPods()
}

async function prepareRepair() {
  const set = await checkValues()
  // The API server refuses OnDelete beside a partition, which the chart of 0.6.0 may have left.
  if (!set?.spec.updateStrategy.rollingUpdate) return
  await patch({ spec: { updateStrategy: { type: 'OnDelete', rollingUpdate: null } } })
  await disownFields()
}

const STEPS = { check, repair: prepareRepair }
try {
  await STEPS[process.argv[2]]()
} catch (error) {
  console.error(error.cause ? `${error.message}: ${error.cause.message}` : error.message)
  process.exitCode = 1
}
