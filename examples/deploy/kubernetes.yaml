# Three nodes as a StatefulSet. Replace the image name, then: kubectl apply -f examples/deploy/kubernetes.yaml
apiVersion: v1
kind: Service
metadata: { name: quorate }
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: cluster, port: 7946 }
    - { name: api, port: 8080 }
---
# For clients: http://quorate-api:8080 routes to a ready node.
apiVersion: v1
kind: Service
metadata: { name: quorate-api }
spec:
  selector: { app: quorate }
  ports:
    - { name: api, port: 8080 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: quorate }
spec:
  serviceName: quorate
  replicas: 3
  # A new cluster needs all three nodes, so none may wait for another one.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: quorate } }
  template:
    metadata: { labels: { app: quorate } }
    spec:
      terminationGracePeriodSeconds: 45
      # Keep quorate from reading the variables of this namespace's services as settings.
      enableServiceLinks: false
      securityContext: { runAsUser: 10001, fsGroup: 10001, runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      # Spread the pods over machines where possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: quorate } }
        # Add this if all machines have a zone. The scheduler doesn't spread at all over those without one.
        # - maxSkew: 1
        #   topologyKey: topology.kubernetes.io/zone
        #   whenUnsatisfiable: ScheduleAnyway
        #   labelSelector: { matchLabels: { app: quorate } }
      containers:
        - name: quorated
          image: registry.example/quorate:0.1.3
          args:
            # Pod addresses are reused, so the name must differ from that of every other cluster.
            - --cluster-name=$(NAMESPACE).quorate
            - --node-id=$(POD)
            - --data-dir=/data/quorate
            # These addresses work with both IPv4 and IPv6.
            - --bind=[$(IP)]:7946
            - --api-bind=[::]:8080
            - --api-advertise=$(POD).quorate:8080
            - --seeds=quorate-0.quorate,quorate-1.quorate,quorate-2.quorate
            - --insecure-cluster
            - --insecure-api
          env:
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # Not the pod's name: DNS may return the old address for a while after a restart.
            - { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the pod has no zone.
            - name: QUORATE__CLUSTER__ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
          startupProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 2, failureThreshold: 150 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          lifecycle:
            # Load balancers stop using the pod before the node closes its port.
            preStop: { exec: { command: [sleep, "5"] } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          # A node refuses writes before its state outgrows the limit: docs/operations/deploy.md#memory
          resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 256Mi } }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: quorate }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: quorate } }
