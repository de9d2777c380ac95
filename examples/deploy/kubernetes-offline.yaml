# A pod with the volume of the stopped node quorate-0, for quoratectl inspect, recover and restore. See docs/operations/containers.md.
apiVersion: v1
kind: Pod
metadata: { name: quorate-offline }
spec:
  restartPolicy: Never
  securityContext: { runAsUser: 10001, fsGroup: 10001, runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: quoratectl
      image: registry.example/quorate:0.1.3
      command: [sleep, infinity]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts: [{ name: data, mountPath: /data }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data-quorate-0 } }]
