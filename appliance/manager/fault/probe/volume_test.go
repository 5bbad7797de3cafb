package probe

import (
	"testing"
	"time"

	volumes "roost/appliance/component/volume/health"
)

func TestVolumeFaults(t *testing.T) {
	h := newHost(t, map[string]string{
		"proc/self/mountinfo":         "9 1 251:0 / /run/roost/volumes/db-0 rw - ext4 /dev/rbd0 rw\n",
		"run/roost/volumes/db-0/data": "",
		"sys/dev/block/251:0":         "-> ../../devices/rbd/0/block/rbd0",
	})
	fault := volumes.Fault{Volume: "kubernetes/pvc-1", Kind: volumes.Damaged, Cause: "damaged", Time: h.time}
	if err := (volumes.Files{Root: h.Root}).Report(fault); err != nil {
		t.Fatal(err)
	}
	h.want("between two mounts", h.after(30*time.Minute, h.volumeFaults),
		"major volume-damaged filesystem/kubernetes/pvc-1: worker-0: volume kubernetes/pvc-1: damaged")
	h.set(map[string]string{"sys/fs/ext4/rbd0/errors_count": "1"})
	h.want("expired", h.after(time.Hour, h.volumeFaults), "major volume-failed filesystem/roost-services/db-0: "+
		"worker-0: volume roost-services/db-0: its file system has errors")
}
