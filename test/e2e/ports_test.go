package e2e

import (
	"strings"
	"testing"

	"roost/images"
)

func TestComparePorts(t *testing.T) {
	declared := []images.Port{
		{Number: 22, Protocol: "tcp"}, {Number: 53, Protocol: "udp", Local: true}, {Number: 68, Protocol: "udp"},
		{Number: 7443, Protocol: "tcp"}, {Number: 5900, Last: 6078, Protocol: "tcp"},
		{Number: 6800, Last: 7568, Protocol: "tcp"}, {Number: 7480, Protocol: "tcp", Local: true},
		{Number: 32768, Last: 60999, Protocol: "tcp", Local: true},
	}
	const fine = `
udp   UNCONN 0      0          127.0.0.54:53         0.0.0.0:*    users:(("systemd-resolve",pid=71,fd=16))
udp   UNCONN 0      0       127.0.0.53%lo:53         0.0.0.0:*    users:(("systemd-resolve",pid=71,fd=14))
udp   UNCONN 0      0      10.77.0.2%eth0:68         0.0.0.0:*    users:(("systemd-network",pid=60,fd=20))
udp   UNCONN 0      0             0.0.0.0:40123      0.0.0.0:*    users:(("systemd-timesyn",pid=50,fd=9))
tcp   LISTEN 0      128           0.0.0.0:22         0.0.0.0:*    users:(("sshd",pid=99,fd=3))
tcp   LISTEN 0      128              [::]:22            [::]:*    users:(("sshd",pid=99,fd=4))
tcp   LISTEN 0      4096                *:7443             *:*    users:(("roostd",pid=88,fd=20))
tcp   LISTEN 0      512         10.77.0.2:6804       0.0.0.0:*    users:(("ceph-osd",pid=200,fd=18))
tcp   LISTEN 0      1           127.0.0.1:5900       0.0.0.0:*    users:(("qemu-system-x86",pid=300,fd=30))
tcp   LISTEN 0      512             [::1]:7480          [::]:*
tcp   LISTEN 0      4096        127.0.0.1:41999      0.0.0.0:*    users:(("containerd",pid=77,fd=9))
`
	if err := comparePorts(strings.TrimSpace(fine), declared); err != nil {
		t.Error(err)
	}
	for _, test := range []struct{ line, want string }{
		{
			"tcp LISTEN 0 5 0.0.0.0:8443 0.0.0.0:* users:((\"ceph-mgr\",pid=1,fd=2))",
			"not declared: tcp 0.0.0.0:8443 users:((\"ceph-mgr\"",
		},
		{"tcp LISTEN 0 5 127.0.0.1:53 0.0.0.0:*", "not declared: tcp 127.0.0.1:53"},
		{"udp UNCONN 0 0 0.0.0.0:53 0.0.0.0:*", "53/udp is declared to be for the machine only"},
		{"tcp LISTEN 0 5 *:7480 *:*", "7480/tcp is declared to be for the machine only"},
		{"tcp LISTEN 0 5 10.77.0.2:40000 0.0.0.0:*", "32768-60999/tcp is declared to be for the machine only"},
		{"tcp LISTEN 0 5 127.0.0.1:7443 0.0.0.0:*", "7443/tcp is declared to be open, and is for the machine only"},
		{"tcp LISTEN 0 5 nothing 0.0.0.0:*", "cannot read socket"},
		{"tcp LISTEN", "cannot read socket"},
	} {
		if err := comparePorts(test.line, declared); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.line, err, test.want)
		}
	}
}
