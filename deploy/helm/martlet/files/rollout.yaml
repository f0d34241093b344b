# Makes a rollout wait while a pod is unavailable. Needs Kubernetes 1.30, and permission to create cluster-wide resources.
#
# With podManagementPolicy: Parallel, the StatefulSet controller waits only for pods that it has already updated, and it
# ignores disruption budgets. These policies refuse its deletions until they are safe; it retries by itself. They don't
# affect `kubectl delete pod` or evictions. One copy serves all namespaces.
---
# Covers a drained pod that has just gone. The StatefulSet's status still counts it as ready; the disruption budget doesn't.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: martlet-rollout-budget
  labels: {app.kubernetes.io/name: martlet}
spec:
  paramKind: {apiVersion: policy/v1, kind: PodDisruptionBudget}
  matchConstraints:
    objectSelector:
      matchLabels: {app.kubernetes.io/name: martlet}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE], scope: "*"}
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    - name: pod-is-ready
      expression: >-
        oldObject.status.phase == 'Running'
        && oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    - name: budget-of-the-set
      expression: oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.name == params.metadata.name)
  validations:
    - expression: params.status.currentHealthy >= params.status.expectedPods
      message: waiting until all pods are ready
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: martlet-rollout-budget
  labels: {app.kubernetes.io/name: martlet}
spec:
  policyName: martlet-rollout-budget
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: martlet}
    parameterNotFoundAction: Allow
---
# Covers an unready or terminating pod at once, before any controller has written a status.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: martlet-rollout-pods
  labels: {app.kubernetes.io/name: martlet}
spec:
  # Evaluated once for each pod of the namespace, as `params`.
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    objectSelector:
      matchLabels: {app.kubernetes.io/name: martlet}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE], scope: "*"}
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    - name: pod-is-ready
      expression: >-
        oldObject.status.phase == 'Running'
        && oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    - name: other-pod-of-the-set
      expression: >-
        params.metadata.name != oldObject.metadata.name
        && params.metadata.?ownerReferences.orValue([]).exists(a, oldObject.metadata.ownerReferences.exists(b, a.uid == b.uid))
  validations:
    # A pod that is shutting down still counts as ready for some seconds.
    - expression: >-
        !has(params.metadata.deletionTimestamp)
        && params.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
      messageExpression: "'waiting for ' + params.metadata.name + ', which is not ready or is terminating'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: martlet-rollout-pods
  labels: {app.kubernetes.io/name: martlet}
spec:
  policyName: martlet-rollout-pods
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: martlet}
    parameterNotFoundAction: Allow
---
# Covers a pod that is missing, and the deletion of a second unready pod, which may still vote.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: martlet-rollout-count
  labels: {app.kubernetes.io/name: martlet}
spec:
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    objectSelector:
      matchLabels: {app.kubernetes.io/name: martlet}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE], scope: "*"}
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    - name: pod-is-running
      expression: >-
        oldObject.status.phase == 'Running'
        && oldObject.status.?containerStatuses.orValue([]).exists(c, has(c.state.running))
    - name: pod-stays-in-the-set
      expression: >-
        oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid == params.metadata.uid)
        && int(oldObject.metadata.name.substring(size(params.metadata.name) + 1)) < params.spec.replicas
  variables:
    - name: unready
      expression: params.spec.replicas - params.status.?readyReplicas.orValue(0)
    # An unready pod of an unfinished rollout: replacing it is how a bad change is undone.
    - name: isFailedUpdate
      expression: >-
        oldObject.metadata.labels['controller-revision-hash'] != params.status.?currentRevision.orValue('')
        && !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    - expression: "variables.unready <= (variables.isFailedUpdate ? 1 : 0)"
      message: waiting until all pods are ready
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: martlet-rollout-count
  labels: {app.kubernetes.io/name: martlet}
spec:
  policyName: martlet-rollout-count
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: martlet}
    parameterNotFoundAction: Allow
