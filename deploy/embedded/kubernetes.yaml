# Three instances of app.js, in a namespace of their own. See docs/guides/embedded-cluster.md.
# Keep the name and the label `quorlite`, by which rollout.sh finds the StatefulSet, its pods and its disruption budget.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: quorlite }
spec:
  serviceName: quorlite
  replicas: 3 # one for each name in INSTANCES; never autoscale it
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
      terminationGracePeriodSeconds: 45 # DRAIN_MS, the open requests and the node's shutdown
      securityContext: { runAsNonRoot: true, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints: # without minDomains, two voters would share a machine if there were only two
        - { topologyKey: kubernetes.io/hostname, maxSkew: 1, minDomains: 3, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: { matchLabels: { app: quorlite } } }
        - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { app: quorlite } } }
      containers:
        - name: app
          image: notes:1
          envFrom: [{ secretRef: { name: quorlite } }] # QUORLITE_SECRET_RAFT, QUORLITE_SECRET_API
          env:
            - { name: NS, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - name: QUORLITE_ENCRYPTION_KEY # a key, or none; required, so that it cannot be forgotten
              valueFrom: { secretKeyRef: { name: quorlite, key: QUORLITE_ENCRYPTION_KEY } }
            - name: BOOTSTRAP # this ConfigMap exists only during the first start
              valueFrom: { configMapKeyRef: { name: bootstrap, key: BOOTSTRAP, optional: true } }
            - { name: INSTANCES, value: "quorlite-0,quorlite-1,quorlite-2" }
            - { name: INSTANCE_DOMAIN, value: "quorlite.$(NS).svc" }
            - { name: DRAIN_MS, value: "5000" } # serves until the Service has dropped the pod
          ports: [{ name: http, containerPort: 3000 }, { name: quorlite, containerPort: 4001 }]
          # The node's port is open while the application still waits for the cluster.
          livenessProbe: { httpGet: { scheme: HTTPS, port: 4001, path: /livez }, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { scheme: HTTP, port: 3000, path: /readyz }, timeoutSeconds: 2, periodSeconds: 2 }
          resources: { requests: { cpu: "1", memory: 2Gi }, limits: { memory: 2Gi } } # a CPU limit would pause the leader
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
spec: { clusterIP: None, publishNotReadyAddresses: true, selector: { app: quorlite }, ports: [{ name: quorlite, port: 4001 }] }
---
# Service for your Ingress or Gateway. Routes to any ready pod.
apiVersion: v1
kind: Service
metadata: { name: notes }
spec: { selector: { app: quorlite }, ports: [{ name: http, port: 80, targetPort: 3000 }] }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: quorlite }
spec: { maxUnavailable: 1, selector: { matchLabels: { app: quorlite } } }
