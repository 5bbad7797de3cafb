# The differences between objects of Kubernetes and their restored copies. Any other fails the scenario.
- paths:
    - "*/metadata/creationTimestamp"
    - "*/metadata/resourceVersion"
    - claim/status/conditions/*/lastTransitionTime
    - volume/metadata/uid
    - volume/spec/claimRef/resourceVersion
    - volume/status/lastPhaseTransitionTime
  when: [beside]
  reason: Kubernetes assigns them to each new object.
- paths:
    - "*/metadata/annotations/pv.kubernetes.io/bound-by-controller"
    - "*/metadata/annotations/volume.kubernetes.io"
    - "*/metadata/annotations/volume.beta.kubernetes.io"
    - volume/spec/csi/volumeAttributes/storage.kubernetes.io/csiProvisionerIdentity
  when: [beside]
  reason: They record how the original was provisioned and bound. The restore does both itself.
- paths: [volume/metadata/finalizers]
  when: [beside]
  reason: Their controllers add them in another order.

- paths: [Event, Lease]
  when: [entire site]
  reason: They report what happens now.
- paths: ["*/*/*/metadata/resourceVersion", "Pod/*/*/status", "Node/*/*/status"]
  when: [entire site]
  reason: The new host reports its status, and starts the containers again.
- paths:
    - CSIStorageCapacity
    - Node/*/*/metadata/annotations/roost
    - Node/*/*/metadata/labels/roost/host
    - APIService/*/v1beta1.metrics.k8s.io/metadata/creationTimestamp
    - APIService/*/v1beta1.metrics.k8s.io/metadata/uid
  when: [entire site]
  reason: The new host has another ID and another disk, and registers them and its metrics again.
- paths:
    - "*/*/*/status/conditions/*/lastTransitionTime"
    - Endpoint*/*/*/metadata/annotations/endpoints.kubernetes.io/last-change-trigger-time
    - EndpointSlice/*/*/metadata/generation
  when: [entire site]
  reason: The pods were not ready for a while.
- paths: ["EndpointSlice/*/*/endpoints/*/addresses", "Endpoints/*/*/subsets/*/addresses/*/ip"]
  when: [entire site]
  reason: The new host gives the pods other addresses.
- paths: ["images/*/lastUsed"]
  when: [entire site]
  reason: The new host has pulled them, and the application needs its packages.
