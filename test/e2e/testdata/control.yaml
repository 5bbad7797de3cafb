# A real-time task as a pod: a core of its own, because it asks for both threads and limits all it asks for, and huge
# pages. Its programs are the host's, around pause.
apiVersion: v1
kind: Pod
metadata: {name: control}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: shell
      image: roost.local/pause:1.0
      command: [/usr/bin/sleep, infinity]
      securityContext: {runAsUser: 0, capabilities: {add: [SYS_NICE, IPC_LOCK]}}
      resources: {limits: {cpu: 2, memory: 128Mi, hugepages-2Mi: 32Mi}}
      volumeMounts:
        - {name: huge, mountPath: /huge}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
    - {name: huge, emptyDir: {medium: HugePages}}
    - {name: usr, hostPath: {path: /usr}}
    - {name: lib, hostPath: {path: /usr/lib}}
    - {name: lib64, hostPath: {path: /usr/lib64}}
