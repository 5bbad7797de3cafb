- area: Kubernetes
  kinds:
    - id: kubernetes-not-ready
      title: Kubernetes does not start
      entity: host
      severity: major
      after: 5m
      means: Kubernetes fails at the same step again and again on this host.
      effect: No pods run on this host. On a controller, the whole cluster may be down.
      remedy:
        - do: Read which step fails, and why.
          run: roost host health HOST
        - do: Read the warnings of Kubernetes.
          run: roost host logs HOST --component kubernetes --priority warning
      service: major
      holds: last
      causes: [quorum-lost, store-full, filesystem-full, filesystem-read-only, disk-missing]

    - id: kubernetes-silent
      title: Kubernetes does not answer
      entity: kubernetes
      severity: critical
      after: 1m
      means: The API server of the cluster does not answer.
      effect: Running pods go on. Nothing can be deployed, and failed pods are not replaced.
      remedy:
        - do: Check that the first controller is available.
          run: roost host list
        - do: Read the warnings of the API server there.
          run: roost host logs HOST --unit kube-apiserver.service --priority warning
      service: critical
      causes: [quorum-lost, store-full, store-damaged, host-offline, host-restart-late, kubernetes-not-ready]
      central: true

    - id: kubernetes-node-lost
      title: Kubernetes lost a node
      entity: host
      severity: major
      after: 1m
      means: The host is online, but the cluster has not heard from it.
      effect: The cluster starts the pods of this host elsewhere, if there is another host.
      remedy:
        - do: Read why the node does not report.
          run: roost host logs HOST --unit kubelet.service --priority warning
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [kubernetes-silent, kubernetes-not-ready, memory-short]

    - id: kubernetes-node-short
      title: Node turns pods away
      entity: host
      severity: minor
      after: 5m
      quiet: 10m
      means: The node has too little memory or disk space, or too many processes.
      effect: No new pods start on this host, and some are moved away.
      remedy:
        - do: Look up what the node is short of.
          run: kubectl describe node HOST
        - do: Delete pods that nobody needs, or free what is short.
      service: minor
      causes: [memory-short, filesystem-full, filesystem-files]

    - id: kubernetes-node-closed
      title: Node takes no new pods
      entity: host
      severity: warning
      after: 8h
      means: Somebody closed this node for new pods (cordon), and no update runs.
      effect: The other hosts carry the load of this one.
      remedy:
        - do: Open the node again, unless somebody knows why it is closed.
          run: kubectl uncordon HOST
      service: warning
      causes: [host-locked-long]

    - id: kubernetes-pod-failing
      title: Pod does not run
      entity: kubernetes/pod
      severity: minor
      worse: {severity: major, when: it belongs to the cluster itself (kube-system)}
      after: 5m
      quiet: 10m
      means: Pods of this application cannot start, end again and again, or do not get ready.
      effect: The application in this pod does not work, or has fewer copies than it should.
      remedy:
        - do: Read why the pod does not run.
          run: kubectl describe pod POD --namespace NAMESPACE
        - do: Read its last lines before it ended.
          run: kubectl logs POD --namespace NAMESPACE --previous
        - do: If the application is not yours, tell its owner.
      service: minor
      causes:
        - host-offline
        - kubernetes-node-lost
        - kubernetes-node-short
        - kubernetes-node-closed
        - kubernetes-names-silent
        - kubernetes-volume-full
        - ceph-stopped

    - id: kubernetes-names-silent
      title: Names in the cluster are not found
      entity: kubernetes
      severity: major
      after: 1m
      means: The name server of the cluster (CoreDNS) does not answer.
      effect: Most applications in the cluster fail, because they do not find each other.
      remedy:
        - do: Restart the name server.
          run: kubectl rollout restart deployment coredns --namespace kube-system
        - do: If that does not help, read its last lines.
          run: kubectl logs deployment/coredns --namespace kube-system
      service: major
      causes: [kubernetes-silent, kubernetes-node-lost, host-offline]

    - id: kubernetes-drain-blocked
      title: Pod does not leave a host
      entity: host
      severity: minor
      after: 10m
      means: The host is to restart or to be locked, but a pod must not stop now.
      effect: The host waits. The pod works.
      remedy:
        - do: Look up which pod it is, and ask its owner to allow one copy fewer.
          run: roost host show HOST
        - do: Or lock the host at once, which interrupts the application.
          run: roost host lock HOST --force

    - id: kubernetes-volume-full
      title: Volume is almost full
      entity: kubernetes/volume
      severity: minor
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 97}
      after: 5m
      means: A volume of an application has little space left.
      effect: When it is full, the application can no longer save anything.
      remedy:
        - do: Ask the owner of the application to delete data, or to request a larger volume.
          run: kubectl describe persistentvolumeclaim CLAIM --namespace NAMESPACE
      service: critical

    - id: kubernetes-pod-security-off
      title: Pods may take over their hosts
      entity: kubernetes
      severity: warning
      means: The cluster is older than the setting kubernetes.podSecurity, and enforces no Pod Security level.
      effect: Everything works. Anybody with the role operator can become root on every host.
      remedy:
        - do: As an admin, set kubernetes.podSecurity to baseline, or to privileged to accept the risk.
          run: roost site config --edit
        - do: Before you set baseline, label each namespace that needs privileged pods.
          run: kubectl label ns NAMESPACE pod-security.kubernetes.io/enforce=privileged

    - id: kubernetes-unencrypted
      title: Witness can read Kubernetes
      entity: kubernetes
      severity: warning
      after: 5m
      means: The witness has a copy of the objects of Kubernetes in which only Secrets are encrypted.
      effect: Everything works. Root on the witness can read ConfigMaps, the environment of pods and custom resources.
      remedy:
        - do: Set kubernetes.encryptForWitness to true, after which controllers cannot roll back to older releases.
          run: roost site config --edit
        - do: Or wait for the next update, after which the site encrypts the objects by itself.
