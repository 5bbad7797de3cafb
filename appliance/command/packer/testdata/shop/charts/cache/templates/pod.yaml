apiVersion: v1
kind: Pod
metadata: {name: cache}
spec: {containers: [{name: cache, image: "{{ .Values.global.registry }}/cache:1"}]}
