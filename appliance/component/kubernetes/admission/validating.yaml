# kube-proxy and the portmap plugin translate a port before the host's own service receives its packets. kube-proxy
# does so on every node, also for outgoing connections, and hosts get new addresses, so all addresses are refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: roost-service-ports.static.k8s.io}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [services]}]
  matchConditions:
    - name: external
      expression: size(object.spec.?externalIPs.orValue([])) > 0
    - name: changed # an existing service can still lose its finalizers
      expression: >-
        oldObject == null || object.spec.?externalIPs != oldObject.spec.?externalIPs ||
        object.spec.?ports != oldObject.spec.?ports
  variables:
    - {name: ranges, expression: "{{ranges}}"}
    - name: taken
      expression: >-
        object.spec.?ports.orValue([]).filter(p,
        variables.ranges[?p.protocol].orValue([]).exists(r, r[0] <= p.port && p.port <= r[1]))
  validations:
    - expression: size(variables.taken) == 0
      messageExpression: >-
        'port ' + string(variables.taken[0].port) + ' is in use by the hosts; choose another port, or remove externalIPs'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: roost-service-ports.static.k8s.io}
spec: {policyName: roost-service-ports.static.k8s.io, validationActions: ["{{action}}"]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: roost-pod-ports.static.k8s.io}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions:
    - name: translated
      expression: "!object.spec.?hostNetwork.orValue(false)"
  variables:
    - {name: ranges, expression: "{{ranges}}"}
    - name: taken
      expression: >-
        (object.spec.containers + object.spec.?initContainers.orValue([])).map(c,
        c.?ports.orValue([]).filter(p, has(p.hostPort) &&
        variables.ranges[?p.protocol].orValue([]).exists(r, r[0] <= p.hostPort && p.hostPort <= r[1]))
        ).filter(ports, size(ports) > 0)
    # Without another hostIP, portmap also translates the connections of a host to itself, such as those to its store.
    - {name: loopback, expression: "{{loopback}}"}
    - name: diverted
      expression: >-
        (object.spec.containers + object.spec.?initContainers.orValue([])).map(c,
        c.?ports.orValue([]).filter(p, has(p.hostPort) && p.?hostIP.orValue('').matches('^($|0[.]|127[.])') &&
        variables.loopback[?p.protocol].orValue([]).exists(r, r[0] == p.hostPort))
        ).filter(ports, size(ports) > 0)
  validations:
    - expression: size(variables.taken) == 0
      messageExpression: >-
        'port ' + string(variables.taken[0][0].hostPort) + ' is in use by the hosts; choose another hostPort'
    - expression: size(variables.diverted) == 0
      messageExpression: >-
        'port ' + string(variables.diverted[0][0].hostPort) +
        ' is in use on the loopback interface of the hosts; choose another hostPort, or set hostIP'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: roost-pod-ports.static.k8s.io}
spec: {policyName: roost-pod-ports.static.k8s.io, validationActions: ["{{action}}"]}
---
# Helm has one user for each application. The post-renderer has marked the chart's claims, so that Helm does not try.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: roost-application-claims.static.k8s.io}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [persistentvolumeclaims, persistentvolumes, namespaces]
  matchConditions:
    - name: helm
      expression: request.userInfo.username.startsWith('roost:application:')
  validations:
    - expression: "false"
      message: the site does not let Helm delete data; use kubectl delete
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: roost-application-claims.static.k8s.io}
spec: {policyName: roost-application-claims.static.k8s.io, validationActions: [Deny]}
---
# An operator may supply a chart, and must not be able to give rights to other people or namespaces with it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: roost-application-bindings.static.k8s.io}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [rbac.authorization.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [rolebindings]}
  matchConditions:
    - name: confined-helm
      expression: >-
        request.userInfo.username.startsWith('roost:application:') && !('system:masters' in request.userInfo.groups)
    - name: changed # an adopted release can still return to its former revision
      expression: oldObject == null || object.?subjects != oldObject.?subjects
  validations:
    - expression: >-
        object.?subjects.orValue([]).all(s,
        s.kind == 'ServiceAccount' && s.?namespace.orValue(request.namespace) == request.namespace)
      message: a chart can give roles only to the service accounts of its namespace, unless an admin sets clusterWide
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: roost-application-bindings.static.k8s.io}
spec: {policyName: roost-application-bindings.static.k8s.io, validationActions: [Deny]}
