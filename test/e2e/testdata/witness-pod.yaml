# A pod that notes how it ends, in a directory of the host that outlives it. Its shell is the host's, around pause.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: witness}
spec:
  selector: {matchLabels: {app: witness}}
  template:
    metadata: {labels: {app: witness}}
    spec:
      securityContext: {runAsUser: 0} # it writes where only root may
      terminationGracePeriodSeconds: 60
      containers:
        - name: shell
          image: roost.local/pause:1.0
          command:
            - /usr/bin/bash
            - -c
            - |
              note() { echo "$(/usr/bin/date +%T.%N | /usr/bin/cut -c1-12) $*" >>/data/log; }
              trap 'note SIGTERM; /usr/bin/sleep 5; note end; exit 0' TERM
              note start
              while :; do /usr/bin/sleep 1000 & wait $!; done
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/bash, -c, 'echo "$(/usr/bin/date +%T.%N | /usr/bin/cut -c1-12) preStop" >>/data/log; /usr/bin/sleep 5']
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
        - {name: data, hostPath: {path: /var/lib/judge, type: DirectoryOrCreate}}
        - {name: usr, hostPath: {path: /usr}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
