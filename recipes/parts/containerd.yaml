# containerd 2 and crun, for kubernetes.yaml. Debian 13's containerd and runc are too old for Kubernetes: they have no
# image volumes and no user namespaces. A newer runc needs cgo, and Debian has one only in suites without security support.
packages: [crun]
programs:
  # 2.3 has long-term support until April 2028. 2.4 drops registry.configs, which holds the passwords of registries.
  # These cannot share a binary: containerd and its shim register their plugins in one global table.
  - name: containerd
    modules: [{path: github.com/containerd/containerd/v2, version: v2.3.8}]
    package: github.com/containerd/containerd/v2/cmd/containerd
    stamps: {github.com/containerd/containerd/v2/version.Version: v2.3.8}
    target: /usr/bin/containerd
    replaces: [containerd]
  - name: containerd-shim
    modules: [{path: github.com/containerd/containerd/v2, version: v2.3.8}]
    package: github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2
    stamps: {github.com/containerd/containerd/v2/version.Version: v2.3.8}
    target: /usr/bin/containerd-shim-runc-v2
  - name: ctr
    modules: [{path: github.com/containerd/containerd/v2, version: v2.3.8}]
    package: github.com/containerd/containerd/v2/cmd/ctr
    stamps: {github.com/containerd/containerd/v2/version.Version: v2.3.8}
    target: /usr/bin/ctr
files:
  - path: /usr/lib/systemd/system/containerd.service
    content: |
      [Unit]
      Description=containerd container runtime
      After=network.target dbus.service

      [Service]
      Type=notify
      ExecStart=/usr/bin/containerd
      Restart=always
      RestartSec=5
      # Containers and their shims outlive a restart.
      Delegate=yes
      KillMode=process
      LimitNPROC=infinity
      LimitCORE=infinity
      TasksMax=infinity
      OOMScoreAdjust=-999

      [Install]
      WantedBy=multi-user.target
  # Version 2 of the format, because roostd appends the passwords of registries in that version.
  - path: /etc/containerd/config.toml
    content: |
      version = 2
      disabled_plugins = ["io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper"]
      [plugins."io.containerd.cri.v1.images"]
        use_local_image_pull = true    # the transfer service reads only one directory in config_path
      [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "roost.local/pause:1.0"
        device_ownership_from_security_context = true    # else only root can open a raw block volume
        image_pull_with_sync_fs = true    # else a power cut soon after a pull leaves an image with empty files
        [plugins."io.containerd.grpc.v1.cri".cni]
          bin_dir = "/usr/lib/cni"
        [plugins."io.containerd.grpc.v1.cri".containerd]
          default_runtime_name = "crun"
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.crun]
            runtime_type = "io.containerd.runc.v2"
            options = {BinaryName = "/usr/bin/crun", SystemdCgroup = true}
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]    # for a RuntimeClass
            runtime_type = "io.containerd.runc.v2"
            options = {SystemdCgroup = true}
        [plugins."io.containerd.grpc.v1.cri".registry]
          config_path = "/etc/containerd/certs.d:/run/roost/kubernetes/certs.d"    # by hand; kubernetes.registries
