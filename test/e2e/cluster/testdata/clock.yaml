# A pod that keeps the clock of controller-2 three seconds ahead.
apiVersion: v1
kind: Pod
metadata: {name: clock}
spec:
  nodeName: controller-2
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
          offset = time.time() + 3 - time.monotonic()
          while True:
              if abs(offset + time.monotonic() - time.time()) > 1:
                  time.clock_settime(time.CLOCK_REALTIME, offset + time.monotonic())
              time.sleep(0.5)
      volumeMounts:
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
    - {name: usr, hostPath: {path: /usr}}
    - {name: lib, hostPath: {path: /usr/lib}}
    - {name: lib64, hostPath: {path: /usr/lib64}}
