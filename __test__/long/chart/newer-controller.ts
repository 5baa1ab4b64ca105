/**
 * A model of a rule that the StatefulSet controller has from Kubernetes 1.37 on, and the test's control plane lacks: it
 * deletes all outdated pods that are not ready at once, except those below the partition
 * (kubernetes/kubernetes#137666).
 */
import type { ControlPlane } from './control-plane.js'
import { type Pod, type StatefulSet, isReady } from './objects.js'

function mustGo(pod: Pod, { metadata, spec, status }: StatefulSet): boolean {
  const { namespace, labels, deletionTimestamp } = pod.metadata
  if (namespace !== metadata.namespace || pod.spec.subdomain !== metadata.name || deletionTimestamp) return false
  if (spec.updateStrategy.type !== 'RollingUpdate' || status.observedGeneration !== metadata.generation) return false
  if (Number(labels['apps.kubernetes.io/pod-index']) < (spec.updateStrategy.rollingUpdate?.partition ?? 0)) return false
  return labels['controller-revision-hash'] !== status.updateRevision && !isReady(pod)
}

export async function deleteOutdatedPods(plane: ControlPlane, pods: readonly Pod[]): Promise<void> {
  const { items: sets } = await plane.get<{ items: StatefulSet[] }>('/apis/apps/v1/statefulsets')
  for (const pod of pods.filter(each => sets.some(set => mustGo(each, set)))) {
    const { namespace, name, uid } = pod.metadata
    try {
      await plane.send('DELETE', `/api/v1/namespaces/${namespace}/pods/${name}`, { preconditions: { uid } })
    } catch (error) {
      // The real controller may have replaced it meanwhile.
      if (!/^(404|409) /.test((error as Error).message)) throw error
    }
  }
}
