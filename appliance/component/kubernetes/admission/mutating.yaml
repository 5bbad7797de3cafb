# A webhook's pod needs a node that is ready, uncordoned and untainted, and an API server that has reconciled its roles.
# A webhook that intercepts those writes can never return once it is down, and also blocks the fence of its own host.
# Such a webhook gets a match condition that exempts them. Evictions and the registration of nodes still reach it.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: roost-webhooks.static.k8s.io}
spec:
  failurePolicy: Ignore
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  matchConditions:
    - {name: protected, expression: "{{protected}} && has(object.webhooks)"}
  variables:
    - name: condition
      expression: >-
        {'name': 'roost.local/platform', 'expression':
        "request.userInfo.?username.orValue('') != 'system:apiserver' && !(" +
        "(request.resource.resource == 'leases' || request.resource.resource == 'nodes' && " +
        "request.operation == 'UPDATE') && ('system:nodes' in request.userInfo.?groups.orValue([]) || " +
        "request.userInfo.?username.orValue('') in ['roost:controller', 'system:kube-controller-manager', " +
        "'system:kube-scheduler', 'system:serviceaccount:kube-system:node-controller']))"}
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          object.webhooks.transformList(i, w,
          !w.?matchConditions.orValue([]).exists(c, c.name == variables.condition.name) &&
          w.?rules.orValue([]).exists(r,
          r.apiGroups.exists(g, g in ['*', '', 'coordination.k8s.io', 'rbac.authorization.k8s.io']) &&
          r.resources.exists(n, n in ['*', '*/*', 'nodes', 'nodes/*', 'leases', 'clusterroles', 'clusterrolebindings'])),
          has(w.matchConditions) ?
          JSONPatch{op: 'add', path: '/webhooks/' + string(i) + '/matchConditions/-', value: variables.condition} :
          JSONPatch{op: 'add', path: '/webhooks/' + string(i) + '/matchConditions', value: [variables.condition]})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: roost-webhooks.static.k8s.io}
spec: {policyName: roost-webhooks.static.k8s.io}
