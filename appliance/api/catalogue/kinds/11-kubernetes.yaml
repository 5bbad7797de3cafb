- area: Kubernetes
  kinds:
    - id: kubernetes-not-ready
      title: Kubernetes does not start
      entity: host
      severity: major
      after: 5m
      means: Kubernetes repeatedly fails at the same startup step on this host.
      effect: No pods run on this host. If it is the only server, the entire cluster may be down.
      remedy:
        - do: Show the failing step and the reason.
          run: roost host health HOST
        - do: Read the Kubernetes warnings.
          run: roost host logs HOST --component kubernetes --priority warning
      service: major
      holds: last
      causes: [quorum-lost, store-full, filesystem-full, filesystem-read-only, disk-missing]

    - id: kubernetes-silent
      title: Kubernetes API is down
      entity: kubernetes
      severity: critical
      after: 1m
      means: No API server of the cluster responds.
      effect: Running pods continue. Nothing can be deployed, and failed pods are not replaced.
      remedy:
        - do: Check that the controllers are available.
          run: roost host list
        - do: Read the API server's warnings on a controller.
          run: roost host logs HOST --unit kube-apiserver.service --priority warning
      service: critical
      causes: [quorum-lost, store-full, store-damaged, host-offline, host-restart-late, kubernetes-not-ready]
      central: true

    - id: kubernetes-store-full
      title: Kubernetes is running out of store
      entity: kubernetes
      severity: major
      limit: {value: 80, margin: 10, unit: "% used"}
      worse: {severity: critical, limit: 95}
      means: Kubernetes has used most of its share of the site's store.
      effect: At 100 % no object can be created, so failed pods are not replaced. At 125 % none can be changed.
      remedy:
        - do: Find the most numerous objects in apiserver_resource_objects, and delete those that are not needed.
          run: kubectl get --raw /metrics
        - do: If the objects are needed, raise the share.
          run: roost site config set kubernetes.storeShare=1GiB
      service: critical

    - id: kubernetes-node-lost
      title: Kubernetes node is not ready
      entity: host
      severity: major
      after: 1m
      means: The host is online, but its kubelet has stopped reporting to the cluster.
      effect: The cluster reschedules this host's pods if another host is available.
      remedy:
        - do: Read the kubelet's log to see why it does not report.
          run: roost host logs HOST --unit kubelet.service --priority warning
        - do: If that does not help, restart the host.
          run: roost host restart HOST --wait
      service: major
      holds: last
      causes: [kubernetes-silent, kubernetes-not-ready, memory-short]

    - id: kubernetes-node-short
      title: Node is under resource pressure
      entity: host
      severity: minor
      after: 5m
      quiet: 10m
      means: The node is low on memory, disk space or process IDs.
      effect: No new pods start on this host, and some are evicted.
      remedy:
        - do: Check the node's conditions to see which resource is low.
          run: kubectl describe node HOST
        - do: Delete unneeded pods, or free that resource.
      service: minor
      causes: [memory-short, filesystem-full, filesystem-files]

    - id: kubernetes-node-filling
      title: Pods approach the limit of their node
      entity: host
      severity: minor
      limit: {value: 85, margin: 5, unit: "% of the limit used"}
      after: 1m
      quiet: 10m
      means: The pods of this host use most of their memory or process IDs, or one approaches its process limit.
      effect: At the limit, pods are evicted or killed, or cannot start processes.
      remedy:
        - do: Find the pods of this host, and delete, move or limit those that use too much.
          run: roost workload list --host HOST
        - do: If one pod needs more processes, raise kubernetes.kubelet.podPidsLimit, and recreate the pod.
          run: roost site config --edit
      service: minor

    - id: kubernetes-node-closed
      title: Node is cordoned
      entity: host
      severity: warning
      after: 8h
      means: An operator cordoned this node, and no update is in progress.
      effect: New pods are scheduled on the other hosts.
      remedy:
        - do: Uncordon the node, unless it is still cordoned on purpose.
          run: kubectl uncordon HOST
      service: warning
      causes: [host-locked-long]

    - id: kubernetes-pod-failing
      title: Pod is failing
      entity: kubernetes/pod
      severity: minor
      worse: {severity: major, when: it is a system pod (kube-system)}
      after: 5m
      quiet: 10m
      means: Pods of this application cannot start, crash repeatedly, or do not become ready.
      effect: The application is down, or has fewer replicas than desired.
      remedy:
        - do: Check the pod's status and events.
          run: kubectl describe pod POD --namespace NAMESPACE
        - do: Read the log of its previous container.
          run: kubectl logs POD --namespace NAMESPACE --previous
        - do: If the application is not yours, notify its owner.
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
      title: Cluster DNS is down
      entity: kubernetes
      severity: major
      after: 1m
      means: The cluster's DNS server (CoreDNS) does not respond.
      effect: Most applications in the cluster fail, because they cannot resolve service names.
      remedy:
        - do: Restart CoreDNS.
          run: kubectl rollout restart deployment coredns --namespace kube-system
        - do: If that does not help, read its log.
          run: kubectl logs deployment/coredns --namespace kube-system
      service: major
      causes: [kubernetes-silent, kubernetes-node-lost, host-offline]

    - id: kubernetes-drain-blocked
      title: Node drain is blocked
      entity: host
      severity: minor
      after: 10m
      means: The host must be drained for a restart or a lock, but a pod cannot be evicted.
      effect: The restart or lock is delayed. The pod keeps running.
      remedy:
        - do: Identify the pod, and ask its owner to relax its disruption budget or to supply its image.
          run: roost host show HOST
        - do: Or force the lock, which interrupts the application.
          run: roost host lock HOST --force

    - id: kubernetes-service-unreachable
      title: LoadBalancer service is unreachable
      entity: kubernetes
      severity: minor
      after: 2m
      means: A LoadBalancer service has no address, or the active controller cannot deliver its traffic.
      effect: Its pods keep running, but clients outside the cluster cannot reach them.
      remedy:
        - do: Read the service's events, which give the reason.
          run: kubectl describe service SERVICE --namespace NAMESPACE
        - do: If the pool is exhausted, enlarge kubernetes.loadBalancerPool, or delete a service.
          run: roost site config --edit
      causes: [kubernetes-silent, kubernetes-node-lost, host-offline]

    - id: kubernetes-pool-address-lost
      title: Load balancer address is not assigned
      entity: host
      severity: major
      after: 10s
      means: Another machine uses an address of the pool, or the active controller has no interface in its subnet.
      effect: Clients of a service or ingress with that address cannot connect, or reach the wrong machine.
      remedy:
        - do: Give the other machine another address, or correct kubernetes.loadBalancerPool.
          run: roost site config --edit
      causes: [control-plane-down]

    - id: kubernetes-ingress-unprotected
      title: Ingress is served without its protection
      entity: kubernetes
      severity: warning
      after: 5m
      retired: true
      means: An Ingress has access control in annotations, which Roost ignores, or no usable certificate.
      effect: The cluster predates kubernetes.strictIngress, so it serves the Ingress to everyone, or unencrypted.
      remedy:
        - do: Read the events of the Ingress, and correct it.
          run: kubectl describe ingress NAME --namespace NAMESPACE
        - do: Set kubernetes.strictIngress to true to answer 503 instead, or to false to accept the risk.
          run: roost site config --edit

    - id: kubernetes-volume-full
      title: Volume is almost full
      entity: kubernetes/volume
      severity: minor
      limit: {value: 85, margin: 5, unit: "% used"}
      worse: {severity: critical, limit: 97}
      after: 5m
      means: An application's volume has little space left.
      effect: When it is full, the application cannot write data.
      remedy:
        - do: Ask the application's owner to delete data or request a larger volume.
          run: kubectl describe persistentvolumeclaim CLAIM --namespace NAMESPACE
      service: critical

    - id: kubernetes-pod-security-off
      title: Pod Security is not enforced
      entity: kubernetes
      severity: warning
      retired: true
      means: The cluster predates the setting kubernetes.podSecurity, and enforces no Pod Security level.
      effect: Everything works, but any user with the operator role can become root on every host.
      remedy:
        - do: As an admin, set kubernetes.podSecurity to baseline, or to privileged to accept the risk.
          run: roost site config --edit
        - do: Before you set baseline, label each namespace that needs privileged pods.
          run: kubectl label ns NAMESPACE pod-security.kubernetes.io/enforce=privileged

    - id: kubernetes-hosts-unprotected
      title: Hosts are not protected from pods
      entity: kubernetes
      severity: warning
      retired: true
      means: The cluster predates the setting kubernetes.protectHosts.
      effect: Everything works, but pods can take the memory and the ports that the platform needs.
      remedy:
        - do: Once the nodes have room for the reserved memory, turn it on; false accepts the risk.
          run: roost site config set kubernetes.protectHosts=true

    - id: registry-full
      title: Site registry is nearly full
      entity: host
      severity: minor
      after: 1m
      means: Pushed images and those in use fill 90 % of the registry, or an image recently did not fit.
      effect: Running pods continue. Pushes may fail, and nodes pull images that do not fit over the uplink.
      remedy:
        - do: List the images, with their sizes and whether pods use them.
          run: roost registry list
        - do: Delete pushed images that are no longer needed.
          run: roost registry delete NAME
        - do: Or raise kubernetes.siteRegistry.quota, if the controllers' disks have space.
          run: roost site config --edit
      causes: [filesystem-full]

    - id: registry-incomplete
      title: Controller is missing container images
      entity: host
      severity: minor
      worse: {severity: major, when: no reachable controller has a pushed image}
      after: 2m
      means: This controller is missing images of the site's registry, and cannot copy them from another controller.
      effect: Pods cannot start if no controller has their pushed image. Other images have one copy fewer.
      remedy:
        - do: Show how many controllers have each image.
          run: roost registry list
        - do: If no controller has a pushed image, restore it from the backups of data.
          run: roost backup restore --all
        - do: If it has no backup, import it again.
          run: roost registry import FILE
      service: major
      causes: [store-disk-full, filesystem-full, control-plane-down]

    - id: kubernetes-unencrypted
      title: Witness can read Kubernetes objects
      entity: kubernetes
      severity: warning
      after: 5m
      means: The witness has a replica of the Kubernetes objects in which only Secrets are encrypted.
      effect: Everything works. Root on the witness can read ConfigMaps, pod environments and custom resources.
      remedy:
        - do: Restore the members that do not respond, so that the site can replace the witness's copy.
          run: roost site status
