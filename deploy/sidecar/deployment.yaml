# An application with `martlet proxy` as a sidecar, in the namespace of deploy/kubernetes. Needs Kubernetes 1.29 or later,
# and proxy.secret on the nodes: docs/proxy.md. Replace both images.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: worker}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7082"
    spec:
      securityContext: {fsGroup: 999}
      initContainers:
        - name: martlet-proxy
          image: martlet
          args: [proxy]
          # Starts before the application and stops after it.
          restartPolicy: Always
          env:
            - {name: MARTLET_CLUSTER_SEEDS, value: "martlet-0.martlet:17000,martlet-1.martlet:17000,martlet-2.martlet:17000"}
            - {name: MARTLET_LISTEN_PLAIN, value: "127.0.0.1:6379"}
            - {name: MARTLET_LISTEN_METRICS, value: "[::]:7082"}
            - {name: MARTLET_PROXY_SECRET, value: "file:/run/secrets/martlet/proxy-secret"}
            - {name: MARTLET_SECURITY_PASSWORD, value: "file:/run/secrets/martlet/password"}
          startupProbe:
            httpGet: {path: /readyz, port: 7082}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: 7082}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: martlet, mountPath: /run/secrets/martlet, readOnly: true}
      containers:
        - name: worker
          image: your-application
          env:
            - name: REDIS_PASSWORD
              valueFrom: {secretKeyRef: {name: martlet, key: password}}
            - {name: REDIS_URL, value: "redis://:$(REDIS_PASSWORD)@127.0.0.1:6379/0"}
      volumes:
        # Without the cluster secret.
        - name: martlet
          secret:
            secretName: martlet
            defaultMode: 0440
            items:
              - {key: proxy-secret, path: proxy-secret}
              - {key: password, path: password}
