# Gives each node its name, such as martlet-0.martlet. They need each other's before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: martlet
  labels: {app.kubernetes.io/name: martlet}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: martlet}
  ports:
    - {name: plain, port: 6379}
    - {name: cluster, port: 7000}
    - {name: sentinel, port: 26379}
    - {name: peer, port: 17000}
    - {name: peer-udp, port: 17000, protocol: UDP}
    - {name: metrics, port: 7081}
---
# Where clients begin: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: martlet-client
  labels: {app.kubernetes.io/name: martlet}
spec:
  selector: {app.kubernetes.io/name: martlet}
  ports:
    # Ordinary Redis clients.
    - {name: plain, port: 6379}
    # Redis Cluster clients.
    - {name: cluster, port: 7000}
    # Redis Sentinel clients.
    - {name: sentinel, port: 26379}
