package ceph

import (
	"context"
	"fmt"
)

// checkEncryption writes with a client that knows only the monitors, and then with clients that refuse to encrypt.
func (s *site) checkEncryption(ctx context.Context) error {
	if err := s.CheckCephEncryption(ctx); err != nil {
		return err
	}
	const script = `
		grep -E '^(.global|fsid|mon_host )' /etc/ceph/ceph.conf >/run/ceph.conf
		head -c 8000000 /dev/urandom >/run/object
		put() { timeout 10 rados --conf /run/ceph.conf --pool volumes put plain /run/object "$@" 2>/dev/null; }
		encrypted() {
			for socket in /run/ceph/ceph-osd.*.asok; do ceph daemon $socket perf dump; done |
				awk '/msgr_recv_encrypted_bytes/ {sum += $2} END {printf "%d", sum / 8000000}'
		}
		before=$(encrypted)
		put
		if [ $(($(encrypted) - before)) -ge 3 ]; then echo "three encrypted replicas"; fi
		rados --pool volumes rm plain
		put --ms-mon-client-mode crc || echo "monitor refuses crc"
		put --ms-client-mode crc || echo "OSD refuses crc"
		rados --pool volumes stat plain 2>/dev/null || echo "nothing written"`
	const want = "three encrypted replicas\nmonitor refuses crc\nOSD refuses crc\nnothing written"
	got, err := s.Exec(ctx, s.Controller, script)
	if err == nil && got != want {
		err = fmt.Errorf("got %q, want %q", got, want)
	}
	return err
}
