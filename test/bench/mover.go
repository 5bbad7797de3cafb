package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// mover is a peer that moves the floating address among three machines.
type mover struct {
	who, note string
	ready     string                           // line that is printed by a machine that follows the others
	orderly   bool                             // the program moves the address when it is told to end
	config    func(side string) string         // configuration of one machine
	line      func(file, side string) []string // command line with the path of that configuration
}

// keepalivedScript runs it with the configuration $1, and a /run of its own, as on a machine.
const keepalivedScript = `mount -t tmpfs tmpfs /run
exec keepalived --dont-fork --log-console --vrrp --use-file "$1"`

// keepalived moves the address by VRRP.
func keepalived() mover {
	return mover{
		who: "keepalived", ready: "BACKUP STATE", orderly: true,
		note: "keepalived of Debian 13, VRRP with its usual second between advertisements; only the address moves",
		config: func(side string) string {
			return fmt.Sprintf(`vrrp_instance bench {
	state BACKUP
	nopreempt
	interface eth0
	virtual_router_id 77
	priority %d
	advert_int 1
	virtual_ipaddress {
		%s/16 dev eth0
	}
}
`, 100-slices.Index(holders, side), floating)
		},
		line: func(file, _ string) []string {
			return []string{"sh", "-euc", keepalivedScript, "sh", file}
		},
	}
}

// pacemakerScript runs a node of a cluster with the configuration $1 and the name $2. What daemons keep is the node's
// own; the first one to start says what the cluster runs.
const pacemakerScript = `for dir in /run /dev/shm /var/log /var/lib/corosync /var/lib/pacemaker /etc/corosync; do
	mount -t tmpfs -o mode=1777 tmpfs $dir
done
cp "$1" /etc/corosync/corosync.conf
mkdir -p /run/lock /var/log/cluster /var/log/pacemaker
for dir in blackbox cib cores pengine; do install -d -o hacluster -g haclient -m 750 /var/lib/pacemaker/$dir; done
chown hacluster:haclient /var/log/pacemaker
corosync -f &
until corosync-cmapctl > /dev/null 2>&1; do sleep 0.1; done
pacemakerd &
until crm_mon -1 2> /dev/null | grep -q 'Online: \[ one three two \]'; do sleep 0.2; done
if [ "$2" = one ] && ! cibadmin --query --xpath '//primitive' > /dev/null 2>&1; then
	crm_attribute --type crm_config --name stonith-enabled --update false
	crm_attribute --type rsc_defaults --name resource-stickiness --update 100
	cibadmin --create --scope resources --xml-text '
		<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="address-is">
		<nvpair id="address-ip" name="ip" value="` + floating + `"/>
		<nvpair id="address-net" name="cidr_netmask" value="16"/><nvpair id="address-nic" name="nic" value="eth0"/>
		</instance_attributes></primitive>'
fi
echo "node $2 has joined"
wait`

// pacemaker moves the address as a resource of a cluster. It is not told to end in order: that takes it long, and says
// nothing of the address.
func pacemaker() mover {
	return mover{
		who: "pacemaker", ready: "has joined",
		note: "Pacemaker and corosync of Debian 13 with their usual times and no fencing; the resource is only the address",
		config: func(string) string {
			text := "totem {\n version: 2\n cluster_name: bench\n}\nquorum {\n provider: corosync_votequorum\n}\n" +
				"logging {\n to_stderr: yes\n to_syslog: no\n}\nnodelist {\n"
			for n, side := range holders {
				text += fmt.Sprintf(" node {\n  nodeid: %d\n  name: %s\n  ring0_addr: %s\n }\n",
					n+1, side, sideAddress(side))
			}
			return text + "}\n"
		},
		line: func(file, side string) []string { return []string{"sh", "-euc", pacemakerScript, "sh", file, side} },
	}
}

// moving is a mover at work.
type moving struct {
	mover
	kit     *kit
	hub     *hub
	dir     string
	running map[string]*service
}

// move measures how long the address is away when the machine that holds it is killed, and when it leaves in order.
func (b *bench) move(ctx context.Context, by mover) (crashed, moved []time.Duration, err error) {
	err = b.withMover(ctx, by, func(m *moving, client *asker, echoes echoes) error {
		for len(crashed) < rounds {
			gap, err := m.crash(ctx, client, echoes, nil)
			if err != nil {
				return err
			}
			crashed = append(crashed, gap)
			b.say("%s: killed: %v", m.who, gap.Round(time.Millisecond))
			if !m.orderly {
				continue
			}
			gap, err = m.leave(ctx, client)
			if err != nil {
				return err
			}
			moved = append(moved, gap)
			b.say("%s: ended: %v", m.who, gap.Round(time.Millisecond))
		}
		return nil
	})
	return crashed, moved, err
}

// withMover runs f while a mover runs on three machines, and a client asks at its address.
func (b *bench) withMover(ctx context.Context, by mover, f func(*moving, *asker, echoes) error) (err error) {
	b.say("%s on three machines", by.who)
	m := &moving{mover: by, running: map[string]*service{}}
	m.kit, err = b.tools(ctx)
	if err != nil {
		return err
	}
	m.hub, err = layHub(ctx)
	if err != nil {
		return err
	}
	defer m.hub.cut()
	m.dir, err = os.MkdirTemp(b.dir, "mover-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(m.dir)
	echoes, err := m.hub.echo(ctx)
	if err != nil {
		return err
	}
	defer echoes.stop()
	defer func() {
		for _, s := range m.running {
			s.stop()
		}
	}()
	if err := m.start(ctx, holders...); err != nil {
		return err
	}
	client, err := m.hub.ask(ctx)
	if err != nil {
		return err
	}
	defer client.close()
	return f(m, client, echoes)
}

// start starts machines, and returns when they follow the others.
func (m *moving) start(ctx context.Context, sides ...string) error {
	for _, side := range sides {
		name := side + ".conf"
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(m.config(side)), 0o644); err != nil {
			return err
		}
		line := m.kit.line(m.line("/bench/"+filepath.Base(m.dir)+"/"+name, side)...)
		s, err := start(ctx, nil, m.hub.in(side, line...)...)
		if err != nil {
			return err
		}
		m.running[side] = s
	}
	for _, side := range sides {
		s := m.running[side]
		if err := s.await(ctx, time.Minute, func() bool {
			return strings.Contains(s.words.all(), m.ready)
		}); err != nil {
			return err
		}
	}
	return nil
}

// crash kills who has the address, waits for the next one, and starts the former again.
// killed, which may be nil, runs right after the kill.
func (m *moving) crash(
	ctx context.Context, client *asker, echoes echoes, killed func(side string, at time.Time) error,
) (time.Duration, error) {
	former, _, err := client.moved(ctx, "")
	if err != nil {
		return 0, err
	}
	at := time.Now()
	halt(m.running[former], echoes[former])
	if killed != nil {
		if err := killed(former, at); err != nil {
			return 0, err
		}
	}
	_, gap, err := client.moved(ctx, former)
	if err != nil {
		return 0, err
	}
	// The kernel of a machine that lives keeps the address for ever.
	_, err = output(ctx, "ip", "-n", m.hub.space(former), "address", "del", floating+"/16", "dev", "eth0")
	return gap, errors.Join(err, echoes.start(ctx, m.hub, former), m.start(ctx, former))
}

// leave has who has the address end in order.
func (m *moving) leave(ctx context.Context, client *asker) (time.Duration, error) {
	former, _, err := client.moved(ctx, "")
	if err != nil {
		return 0, err
	}
	if err := terminate(m.running[former]); err != nil {
		return 0, err
	}
	_, gap, err := client.moved(ctx, former)
	if err != nil {
		return 0, err
	}
	m.running[former].stop()
	return gap, m.start(ctx, former)
}

// terminate asks the program that a service started in the tool tree to end in order.
func terminate(s *service) error {
	pid, err := programOf(s)
	if err != nil {
		return err
	}
	return syscall.Kill(pid, syscall.SIGTERM)
}

// programOf returns the process that a service started in the tool tree.
func programOf(s *service) (int, error) {
	pid := s.cmd.Process.Pid
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	if err != nil {
		return 0, err
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, fmt.Errorf("cannot tell the program of %s: %w", s.cmd.Args[0], err)
	}
	return child, nil
}
