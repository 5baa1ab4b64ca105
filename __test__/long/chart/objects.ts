/** The fields of Kubernetes objects that the chart's test reads. */

export interface KubernetesObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: {
    readonly name: string
    readonly namespace: string
    readonly uid: string
    readonly labels: Record<string, string>
    readonly annotations?: Record<string, string>
    readonly generation?: number
    readonly deletionTimestamp?: string
  }
  readonly data?: Record<string, string>
  readonly spec?: unknown
}

export interface Container {
  readonly name: string
  readonly image: string
  readonly command: string[]
  readonly args: string[]
  readonly env: {
    name: string
    value?: string
    valueFrom?: { fieldRef?: { fieldPath: string }; secretKeyRef?: { name: string; key: string } }
  }[]
  readonly envFrom?: { secretRef: { name: string } }[]
  readonly ports?: { name: string; containerPort: number }[]
  readonly volumeMounts?: { name: string; mountPath: string }[]
  readonly readinessProbe?: {
    httpGet: { path: string; port: string }
    timeoutSeconds: number
    periodSeconds: number
    failureThreshold: number
  }
  readonly lifecycle?: { preStop: { exec: { command: string[] } } }
}

export interface Volume {
  readonly name: string
  readonly configMap?: { name: string }
  readonly secret?: { secretName: string; items: { key: string; path: string }[] }
  readonly projected?: object
  readonly persistentVolumeClaim?: { claimName: string }
}

export interface Pod extends KubernetesObject {
  readonly spec: {
    readonly hostname?: string
    readonly subdomain?: string
    readonly serviceAccountName?: string
    readonly terminationGracePeriodSeconds: number
    readonly initContainers?: Container[]
    readonly containers: Container[]
    readonly volumes: Volume[]
  }
  readonly status: { conditions?: { type: string; status: string }[] }
}

export const isReady = ({ metadata, status }: Pod) =>
  !metadata.deletionTimestamp && status.conditions?.some(each => each.type === 'Ready' && each.status === 'True')

export interface StatefulSet extends KubernetesObject {
  readonly spec: {
    readonly template: Pod
    readonly updateStrategy: { type: string; rollingUpdate?: { partition: number } }
  }
  readonly status: { observedGeneration?: number; updateRevision?: string }
}

export interface Deployment extends KubernetesObject {
  readonly spec: { readonly replicas: number; readonly template: Pod }
}

export interface CronJob extends KubernetesObject {
  readonly spec: { readonly concurrencyPolicy: string; readonly jobTemplate: { spec: { template: Pod } } }
}

export interface Service extends KubernetesObject {
  readonly spec: {
    readonly clusterIP: string
    readonly publishNotReadyAddresses?: boolean
    readonly selector: Record<string, string>
    readonly ports: { name: string; port: number; targetPort?: number }[]
  }
}
