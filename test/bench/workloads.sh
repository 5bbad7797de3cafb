# Functions of the part workloads. A measurement takes the side, own or peer, and prints its figures.
export KUBECONFIG=$PWD/kubeconfig
disks=/dev/disk/by-id/roost-bench-c1-disk

on() { roost lab --name bench exec --in "$1" -- "${@:2}"; }

install_site() {
  roost site init site --name bench --hostname c1 --address 10.77.0.2/24 --mac "$1" --kubernetes \
    --ceph ${disks}1 --ceph ${disks}2 --ceph ${disks}3 --ceph-copies 3
  roost lab --name bench power c1 on
  roost pxe serve --depot depot --seed site/site.yaml
  roost release push depot --current
  roost lab --name bench power c2 on
  until new=$(roost host list | grep -o '^new-[0-9a-f]*'); do sleep 1; done
  roost host approve "$new" --personality worker --as c2 --wait 20m
  until [ "$(roost host list | grep -cw available)" = 2 ]; do sleep 2; done
  on c1 cat /usr/bin/kubectl >kubectl
  chmod +x kubectl
  roost kubernetes kubeconfig kubeconfig
  kubectl wait --for create --for condition=Ready node/c1 node/c2 --timeout 10m
  kubectl label --overwrite namespace default pod-security.kubernetes.io/enforce=privileged
}

# pod NAME HOST HOST-NETWORK runs the servers with the host's programs.
pod() {
  kubectl create -f - <<EOF
apiVersion: v1
kind: Pod
metadata: {name: $1, labels: {app: network}}
spec:
  nodeName: $2
  hostNetwork: $3
  securityContext: {runAsUser: 0}
  containers:
    - name: main
      image: roost.local/pause:1.0
      command: [/usr/bin/bash, -c, "sockperf server --tcp & iperf3 --server"]
      env: [{name: PATH, value: /usr/bin}, {name: TMPDIR, value: /dev/shm}]
      volumeMounts:
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: usr, mountPath: /lib64, subPath: lib64, readOnly: true}
        - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
  volumes: [{name: usr, hostPath: {path: /usr}}]
EOF
}

start_servers() {
  kubectl create -f - <<EOF
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: network}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {matchLabels: {app: network}}}], ports: [{port: 5201}, {port: 11111}]}]
  egress: [{to: [{podSelector: {matchLabels: {app: network}}}]}]
EOF
  for host in c1 c2; do
    pod own-$host $host false
    pod peer-$host $host true
  done
  kubectl wait --for condition=Ready pods -l app=network --timeout 5m
}

network() {
  address=$(kubectl get pod "$1-c2" -o 'jsonpath={.status.podIP}')
  kubectl exec "$1-c1" -- iperf3 --client "$address" --time 5 --format m | awk '/receiver/ {print $7 / 8}'
  kubectl exec "$1-c1" -- sockperf ping-pong --tcp --ip "$address" --time 3 --full-rtt |
    awk '/percentile 50.000/ {print $NF}'
}

# The peer is a second cluster on the same host, with only the settings that it needs there.
create_images() {
  on c1 bash -euc '
    mkdir /var/peer; cd /var/peer
    id=$(cat /proc/sys/kernel/random/uuid) monitor="[v2:10.77.0.2:3301]"
    printf "%s\n" "[global]" "fsid = $id" "mon_host = $monitor" "keyring = $PWD/keyring" "run_dir = $PWD" \
      "mon_data = $PWD/mon" "osd_data = $PWD/osd\$id" "osd_crush_chooseleaf_type = 0" >peer.conf
    ln -s /etc/ceph/ceph.conf own.conf
    export CEPH_CONF=$PWD/peer.conf
    ceph-authtool --create-keyring keyring --gen-key -n mon. --cap mon "allow *"
    for user in client.admin osd.{0,1,2}; do
      ceph-authtool keyring --gen-key -n $user --cap mon "allow *" --cap osd "allow *"
    done
    monmaptool --create --fsid $id --addv a "$monitor" monmap
    ceph-mon --mkfs -i a --monmap monmap
    systemd-run -E CEPH_CONF ceph-mon -f -i a
    for n in 0 1 2; do
      id=$(cat /proc/sys/kernel/random/uuid)
      ceph osd new $id
      mkdir osd$n; ln -s $0$((n + 4)) osd$n/block
      ceph-osd -i $n --mkfs --osd-uuid $id
      systemd-run -E CEPH_CONF -p EnvironmentFile=-/etc/default/ceph ceph-osd -f -i $n
    done
    ceph osd pool create kubernetes
    for CEPH_CONF in own.conf peer.conf; do rbd create kubernetes/bench --size 512; done' $disks
  for side in own peer; do fio $side '' --rw=write --bs=4M --iodepth=4 --end_fsync=1; done
}

# fio SIDE EXPRESSION OPTION... prints a Python expression of the result.
fio() {
  on c1 env CEPH_CONF="/var/peer/$1.conf" bash -euc '
    fio --name=bench --ioengine=rbd --pool=kubernetes --rbdname=bench --output-format=json --output=/run/fio "${@:2}" >&2
    python3 -c "import json; job = json.load(open(\"/run/fio\"))[\"jobs\"][0]; print($1)"' bash "${@:2}"
}

# --direct disables the cache of librbd, so each write waits for all three replicas.
disk() {
  fio "$1" 'job["write"]["iops"], job["write"]["clat_ns"]["percentile"]["99.000000"] / 1e3' \
    --rw=randwrite --direct=1 --bs=4k --time_based --runtime=10
  fio "$1" 'job["read"]["bw_bytes"] / 1e6' --rw=read --bs=4M --iodepth=4 --time_based --runtime=5
}
