apiVersion: apps/v1
kind: StatefulSet
metadata: { name: quorlite }
spec:
  serviceName: quorlite
  replicas: 3 # must equal the number of voters; before scaling down, run quorlite cluster remove N
  podManagementPolicy: Parallel # no pod is ready until the others are running
  # A rolling update ignores the disruption budget, and could stop a second pod. rollout.sh replaces the pods instead.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  minReadySeconds: 10
  selector: { matchLabels: { app: quorlite } }
  template:
    metadata: { labels: { app: quorlite } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 35 # includes preStop
      securityContext: { runAsNonRoot: true, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints: # without minDomains, two voters would share a machine if there were only two
        - { topologyKey: kubernetes.io/hostname, maxSkew: 1, minDomains: 3, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: { matchLabels: { app: quorlite } } }
        - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { app: quorlite } } }
      containers:
        - name: quorlite
          image: quorlite:0.8.0
          envFrom: [{ secretRef: { name: quorlite } }] # QUORLITE_SECRET_RAFT, QUORLITE_SECRET_API
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NS, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - name: QUORLITE_ENCRYPTION_KEY # a key, or none; required, so that it cannot be forgotten
              valueFrom: { secretKeyRef: { name: quorlite, key: QUORLITE_ENCRYPTION_KEY } }
            - { name: QUORLITE_NODE_ID, value: hostname } # quorlite-0 is node 1
            - { name: QUORLITE_TLS, value: "auto=true,hosts=quorlite-api.$(NS).svc" }
            - { name: QUORLITE_ADVERTISE, value: "https://$(POD).quorlite.$(NS).svc:4001" }
            - name: QUORLITE_NODES # the initial members; new pods join through them
              value: 1=https://quorlite-0.quorlite.$(NS).svc:4001,2=https://quorlite-1.quorlite.$(NS).svc:4001,3=https://quorlite-2.quorlite.$(NS).svc:4001
          ports: [{ name: https, containerPort: 4001 }]
          livenessProbe: { httpGet: { scheme: HTTPS, port: 4001, path: /livez }, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { scheme: HTTPS, port: 4001, path: /readyz }, timeoutSeconds: 2, periodSeconds: 2 }
          lifecycle: { preStop: { sleep: { seconds: 5 } } } # serves until the Service has dropped the pod; needs Kubernetes 1.30
          resources: { requests: { cpu: 500m, memory: 2Gi }, limits: { memory: 2Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 10Gi } } }
---
# Headless service for the DNS names of the pods, which must resolve before the pods are ready.
apiVersion: v1
kind: Service
metadata: { name: quorlite }
spec: { clusterIP: None, publishNotReadyAddresses: true, selector: { app: quorlite }, ports: [{ name: https, port: 4001 }] }
---
# Service for clients. Routes to any ready pod.
apiVersion: v1
kind: Service
metadata: { name: quorlite-api }
spec: { selector: { app: quorlite }, ports: [{ name: https, port: 4001 }] }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: quorlite }
spec: { maxUnavailable: 1, selector: { matchLabels: { app: quorlite } } }
