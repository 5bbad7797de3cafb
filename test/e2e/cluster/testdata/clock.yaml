# A pod that keeps the clock of worker-0 half a minute ahead.
apiVersion: v1
kind: Pod
metadata: {name: clock}
spec:
  nodeName: worker-0
  terminationGracePeriodSeconds: 1
  containers:
    - name: clock
      image: roost.local/pause:1.0
      securityContext: {runAsUser: 0, capabilities: {add: [SYS_TIME]}}
      command:
        - /usr/bin/python3
        - -c
        - |
          import time
          raw = lambda: time.clock_gettime(time.CLOCK_MONOTONIC_RAW)  # chrony does not slew it
          offset = time.time() + 30 - raw()
          while True:
              if abs(offset + raw() - time.time()) > 1:
                  time.clock_settime(time.CLOCK_REALTIME, offset + raw())
              time.sleep(0.1)
      volumeMounts:
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
    - {name: usr, hostPath: {path: /usr}}
    - {name: lib, hostPath: {path: /usr/lib}}
    - {name: lib64, hostPath: {path: /usr/lib64}}
