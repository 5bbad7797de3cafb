package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

const (
	cephConfigFile = "ceph.conf"
	cephKeyring    = "keyring"
	cephID         = "6c6f0000-0000-4000-8000-000000000061"
)

// cephConfig is for the working directory. The OSD caches no data, so the second reader has no advantage.
const cephConfig = `[global]
fsid = ` + cephID + `
mon_host = v2:127.0.0.1:3300
public_addr = 127.0.0.1
keyring = %[1]s/` + cephKeyring + `
run_dir = %[1]s
mon_data = %[1]s/mon
osd_data = %[1]s/osd
log_to_file = false
mon_cluster_log_to_file = false
mon_data_avail_crit = 1
osd_pool_default_size = 1
osd_pool_default_pg_autoscale_mode = off
osd_crush_chooseleaf_type = 0
osd_mclock_skip_benchmark = true
osd_op_queue = wpq
bluestore_block_size = 64G
bluestore_default_buffered_read = false
`

// startCeph creates a monitor and an OSD on a sparse file. The pool large is compressed.
const startCeph = `ip link set lo up
ceph-authtool --create-keyring keyring --gen-key -n mon. --cap mon 'allow *'
ceph-authtool keyring --gen-key -n client.admin --cap mon 'allow *' --cap osd 'allow *'
ceph-authtool keyring --gen-key -n osd.0 --cap mon 'allow profile osd' --cap osd 'allow *'
monmaptool --create --fsid ` + cephID + ` --addv a '[v2:127.0.0.1:3300]' monmap
ceph-mon --mkfs -i a --monmap monmap
ceph-mon -i a
ceph osd new ` + cephID + `
mkdir osd
ceph-osd -i 0 --mkfs --osd-uuid ` + cephID + `
env --chdir / ceph-osd -i 0 --pid-file "$PWD/osd.pid" # Debian's osd_class_dir is relative
ceph osd pool create rbd 16
ceph osd pool create large 16
ceph osd pool set large compression_min_blob_size 65536
ceph osd pool set large compression_mode force`

// runCeph starts a cluster in the working directory. It needs a network namespace, and ends with its PID namespace.
func runCeph(ctx context.Context) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	err = errors.Join(os.WriteFile(cephConfigFile, fmt.Appendf(nil, cephConfig, dir), 0o600),
		os.Setenv("CEPH_CONF", dir+"/"+cephConfigFile))
	if err != nil {
		return err
	}
	// The daemons would keep a pipe open.
	return shell(ctx, "trap 'tail ceph.log >&2' ERR; (\n"+startCeph+"\n) >ceph.log 2>&1")
}

func shell(ctx context.Context, script string) error {
	return finish(command(ctx, "bash", "-euo", "pipefail", "-c", script), strings.Fields(script)[0])
}

// loopbackBytes returns the traffic of the network namespace so far.
func loopbackBytes() int64 {
	text, _ := os.ReadFile("/proc/self/net/dev") // the figure is then 0
	_, counters, _ := strings.Cut(string(text), " lo:")
	n, _ := strconv.ParseInt(append(strings.Fields(counters), "0")[0], 10, 64)
	return n
}
