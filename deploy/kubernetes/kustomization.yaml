# kubectl apply -k deploy/kubernetes, once there is the Secret of docs/kubernetes.md
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [services.yaml, disruption.yaml, rollout.yaml, statefulset.yaml]
# The image is not in a public registry: build deploy/Containerfile, push it to yours, and name it here.
images:
  - name: martlet
    newName: martlet
    newTag: 0.6.0
