# The node of the VM, before its kubelet registers. Only pods that name it run there, because its CPUs are emulated.
apiVersion: v1
kind: Node
metadata: {name: worker-0}
spec: {taints: [{key: emulated, effect: NoSchedule}]}
