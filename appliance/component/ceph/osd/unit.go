package osd

import (
	"fmt"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/units"
)

// threadCache is the setting of Ceph's own units. With tcmalloc's 32 MiB, the threads of an OSD contend for the heap.
const threadCache = "Environment=TCMALLOC_MAX_TOTAL_THREAD_CACHE_BYTES=134217728"

// dir returns an OSD's directory, which holds only data derived from the disk's label.
func (o *Record) dir() string { return fmt.Sprintf("%s/osd/ceph-%d", units.DataDir, o.ID) }

// block returns the OSD's block device: the disk, or its dm-crypt mapping.
func (o *Record) block() string {
	if o.Encrypted {
		return "/dev/mapper/" + o.mapping()
	}
	return o.Path
}

func (o *Record) mapping() string { return "ceph-" + o.UUID }

func (o *Record) keyringFile() string { return fmt.Sprintf("%s/osd.%d.keyring", units.RunDir, o.ID) }

func (o *Record) diskKeyFile() string { return fmt.Sprintf("%s/%s.key", units.RunDir, o.UUID) }

func (o *Record) keys() [][2]string {
	keys := [][2]string{{"keyring", o.keyringFile()}}
	if o.Encrypted {
		keys = append(keys, [2]string{"disk", o.diskKeyFile()})
	}
	return keys
}

// open returns the commands that give the ceph user access to the device. root remains the owner, so that the daemon
// can still inspect it.
func (o *Record) open(run string) (lines []string) {
	if o.Encrypted {
		lines = append(lines, run+"=+-/usr/sbin/cryptsetup open --type luks2 --key-file %d/disk "+
			o.Path+" "+o.mapping())
	}
	return append(lines,
		run+"=+/usr/bin/chgrp ceph "+o.block(),
		run+"=+/usr/bin/chmod 0660 "+o.block())
}

// mkfsUnit returns the unit that creates the OSD. The disk must hold no data, or only this unfinished OSD.
func (o *Record) mkfsUnit(fsid string) component.Unit {
	lines := append(units.OneshotLines(), "RemainAfterExit=yes")
	if o.Encrypted {
		lines = append(lines,
			"ExecStart=+-/usr/sbin/cryptsetup close "+o.mapping(),
			"# The key is random: no work is needed to keep it from being guessed.",
			"ExecStart=+/usr/sbin/cryptsetup luksFormat --batch-mode --type luks2 --uuid "+o.UUID+" --label "+
				disk.LuksLabel+" --subsystem "+fsid+" --pbkdf pbkdf2 --pbkdf-force-iterations 1000"+
				" --key-file %d/disk "+o.Path)
	}
	lines = append(append(lines, o.open("ExecStart")...),
		"ExecStart=/usr/bin/rm -rf "+o.dir(),
		"ExecStart=/usr/bin/mkdir -m 0700 "+o.dir(),
		"ExecStart=/usr/bin/ln -s "+o.block()+" "+o.dir()+"/block",
		fmt.Sprintf(
			"ExecStart=/usr/bin/ceph-osd --mkfs --id %d --osd-uuid %s --osd-objectstore bluestore --keyring %%d/keyring", o.ID, o.UUID))
	if o.Encrypted {
		lines = append(lines, fmt.Sprintf("ExecStart=+/usr/sbin/cryptsetup config --label %s.%d --subsystem %s %s",
			disk.LuksLabel, o.ID, fsid, o.Path))
	}
	return component.Unit{Reads: []string{units.SettingsFile}, Name: fmt.Sprintf("ceph-osd-make@%d.service", o.ID),
		Description: fmt.Sprintf("Make Ceph OSD %d", o.ID), Credentials: o.keys(), Lines: lines}
}

// prepare returns the commands that open the device and fill the OSD's directory.
func (o *Record) prepare() (lines []string) {
	if o.Encrypted {
		lines = []string{"ExecStartPre=+/bin/sh /" + rekeyFile + " " + o.Path + " /" + o.diskKeyFile()}
	}
	return append(append(lines, o.open("ExecStartPre")...),
		"ExecStartPre=/usr/bin/mkdir -p -m 0700 "+o.dir(),
		"ExecStartPre=/usr/bin/ceph-bluestore-tool prime-osd-dir --no-mon-config --dev "+o.block()+" --path "+o.dir(),
		"ExecStartPre=/usr/bin/ln -sfn "+o.block()+" "+o.dir()+"/block")
}

// close returns the commands that undo [Record.open].
func (o *Record) close() []string {
	if !o.Encrypted {
		return nil
	}
	return []string{"ExecStopPost=+-/usr/sbin/cryptsetup close " + o.mapping()}
}

// Unit returns the service of the OSD.
func (o *Record) Unit() component.Unit {
	lines := slices.Concat(units.DaemonLines(), backoffLines(), []string{units.OomProtection, threadCache}, o.prepare(),
		[]string{fmt.Sprintf("ExecStart=/usr/bin/ceph-osd --foreground --id %d --keyring %%d/keyring", o.ID)},
		o.close())
	return component.Unit{Reads: []string{units.SettingsFile}, Name: fmt.Sprintf("ceph-osd@%d.service", o.ID),
		Description: fmt.Sprintf("Ceph OSD %d", o.ID),
		Head:        []string{"After=network.target", "StartLimitIntervalSec=0"}, Credentials: o.keys(), Lines: lines}
}

// Offline returns a task whose commands read a stopped OSD.
func (o *Record) Offline(name, description string, commands ...string) component.Unit {
	u := units.Task(name, description, o.keys(), commands...)
	u.Lines = append(append(u.Lines, o.prepare()...), o.close()...)
	return u
}

// ObjectstoreTool returns a command for the stopped OSD.
func (o *Record) ObjectstoreTool(args string) string {
	return "ceph-objectstore-tool --no-mon-config --data-path " + o.dir() + " " + args
}
