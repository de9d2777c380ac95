# The example `shop` as a plain Deployment, without seeds or volumes. Build an image with it, replace the image name, then:
#   kubectl apply -f crates/quorate-kubernetes/src/rbac.yaml
#   kubectl create secret generic shop --from-literal=token="$(openssl rand -hex 32)"
#   kubectl apply -f examples/deploy/kubernetes-shop.yaml
apiVersion: v1
kind: Service
metadata: { name: shop }
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 8080 }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  # An autoscaler needs `minReplicas: 3`, because the disruption budget limits only evictions.
  replicas: 3
  # A pod stops only after its successor has the data.
  strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  minReadySeconds: 10
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec:
      serviceAccountName: quorate
      terminationGracePeriodSeconds: 45
      # Keep quorate from reading the variables of this namespace's services as settings.
      enableServiceLinks: false
      securityContext: { runAsUser: 10001, runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      # Spread the pods over machines where possible. `matchLabelKeys` leaves out the pods that a rollout
      # is about to replace; without it, two voters can end up on one machine.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: shop } }
          matchLabelKeys: [pod-template-hash]
        # Add this if all machines have a zone. The scheduler doesn't spread at all over those without one.
        # - maxSkew: 1
        #   topologyKey: topology.kubernetes.io/zone
        #   whenUnsatisfiable: ScheduleAnyway
        #   labelSelector: { matchLabels: { app: shop } }
        #   matchLabelKeys: [pod-template-hash]
      containers:
        - name: shop
          image: registry.example/shop:0.1.3
          args: [kubernetes]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the pod has no zone.
            - name: POD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SHOP_TOKEN, valueFrom: { secretKeyRef: { name: shop, key: token } } }
          startupProbe: { httpGet: { path: /cluster/livez, port: 8080 }, periodSeconds: 2, failureThreshold: 150 }
          livenessProbe: { httpGet: { path: /cluster/livez, port: 8080 }, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /cluster/readyz, port: 8080 }, periodSeconds: 2 }
          lifecycle:
            # Load balancers stop using the pod before the node closes its port.
            preStop: { exec: { command: [sleep, "5"] } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          # A node refuses writes before its state outgrows the limit: docs/operations/deploy.md#memory
          resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 256Mi } }
          # The data directory is below /tmp. A container that restarts keeps it, and with it its vote.
          volumeMounts: [{ name: tmp, mountPath: /tmp }]
      volumes: [{ name: tmp, emptyDir: {} }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: shop }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shop } }
