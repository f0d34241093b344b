apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet
  labels: {app.kubernetes.io/name: martlet}
spec:
  serviceName: martlet
  replicas: 3
  # No pod is ready without a quorum, so OrderedReady would never get past the first one.
  podManagementPolicy: Parallel
  # One pod at a time; rollout.yaml makes it wait for all the others. With an explicit partition, a pod that you delete
  # during a rollout returns with the new template.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: martlet}
  template:
    metadata:
      labels: {app.kubernetes.io/name: martlet}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7081"
    spec:
      # Variables that Kubernetes makes for services would look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Time for a node that stops to transfer leadership.
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: martlet}
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: martlet
          image: martlet
          ports:
            - {name: plain, containerPort: 6379}
            - {name: cluster, containerPort: 7000}
            - {name: sentinel, containerPort: 26379}
            - {name: peer, containerPort: 17000}
            - {name: peer-udp, containerPort: 17000, protocol: UDP}
            - {name: metrics, containerPort: 7081}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: MARTLET_ADVERTISE_HOST, value: $(POD_NAME).martlet.$(POD_NAMESPACE).svc}
            - {name: MARTLET_NODE_NAME, value: $(POD_NAME)}
            - {name: MARTLET_LISTEN_SENTINEL, value: "[::]:26379"}
            # The nodes that bootstrap the cluster. It stays like this when there are more replicas later.
            - name: MARTLET_CLUSTER_SEEDS
              value: "martlet-0.martlet.$(POD_NAMESPACE).svc:17000,\
                martlet-1.martlet.$(POD_NAMESPACE).svc:17000,\
                martlet-2.martlet.$(POD_NAMESPACE).svc:17000"
            # Once, for a new cluster: kubectl exec martlet-0 -- martlet cluster init
            - {name: MARTLET_CLUSTER_BOOTSTRAP, value: manual}
            - {name: MARTLET_CLUSTER_SECRET, value: "file:/run/secrets/martlet/secret"}
            - {name: MARTLET_SECURITY_PASSWORD, value: "file:/run/secrets/martlet/password"}
            # The data memory limit, within the memory limit below; three quarters without this line. The process needs more:
            # docs/capacity.md, Memory.
            - {name: MARTLET_LIMITS_MAX_MEMORY, value: 600mb}
          # A node that starts replays its WAL first, which may take a while.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            # By then nobody is sent here any more.
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /run/secrets/martlet, readOnly: true}
      volumes:
        # Made once, and not by these files: docs/install.md says how.
        - name: secrets
          secret: {secretName: martlet, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app.kubernetes.io/name: martlet}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
