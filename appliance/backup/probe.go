//go:build linux

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
)

const (
	probeTimeout = 45 * time.Second // a timeout below the minute after which proxies end a request

	// A probe has a fixed name, so that the next one removes what a missing permission has left.
	probeName    = "roost.probe"
	probeContent = "Roost has tested its permissions with this file. You can delete it.\n"
)

// Findings is the result of a successful [Manager.Probe].
type Findings struct {
	Occupant string   // name of a file at the target of data; empty: it has none
	Notes    []string // remarks for the operator
	// Unlockable is the reason why the target of data cannot use S3 Object Lock, or empty if it can.
	Unlockable string
}

func probeFile() *io.SectionReader {
	return io.NewSectionReader(strings.NewReader(probeContent), 0, int64(len(probeContent)))
}

// Probe tries everything that backups do at the targets of a section, which [spec.BackupTarget.SectionAt] has made. It
// creates missing directories, and changes no file but its own.
func (m *Manager) Probe(ctx context.Context, section *spec.BackupTarget) (*Findings, error) {
	silent := fmt.Errorf("it has not responded within %v; check its address, and the firewalls on the way", probeTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, silent)
	defer cancel()
	out := &Findings{Unlockable: "only an S3 bucket has Object Lock"}
	var err error
	target := section.Data.Target()
	if target != nil && target.S3 != nil {
		out, err = m.probeDataBucket(ctx, target.S3, section.S3.Prefix)
	} else if target != nil {
		out.Occupant, err = m.probeFolder(ctx, target)
	}
	if err == nil {
		target = section
		err = m.probeOwnTarget(ctx, target)
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", target.Place(), err)
	}
	return out, nil
}

func (m *Manager) probeOwnTarget(ctx context.Context, target *spec.BackupTarget) error {
	if target.S3 != nil {
		return m.probeOwnBucket(ctx, target.S3)
	}
	_, err := m.probeFolder(ctx, target)
	return err
}

// probeFolder tests a share or a directory, and returns the name of a file in it, if it has any.
func (m *Manager) probeFolder(ctx context.Context, target *spec.BackupTarget) (string, error) {
	occupant := make(chan string, 1) // a directory that hangs is abandoned
	try := func(in folder) error {
		name, err := tryFolder(in)
		occupant <- name
		return err
	}
	var err error
	if target.SMB != nil {
		err = m.withSMB(ctx, target.SMB, try)
	} else {
		location := filepath.Dir(target.Directory)
		err = m.withDirectory(ctx, location, &m.probing, func(folder) error {
			if err := os.MkdirAll(target.Directory, 0o700); err != nil {
				return stepFailed("create a directory", err)
			}
			return try(directory(target.Directory))
		})
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%s does not exist; the image must mount a file system there", location)
		}
	}
	if err != nil {
		return "", err
	}
	return <-occupant, nil
}

// tryFolder lists a folder, and writes, reads, renames and deletes a file in it. It returns the name of another file.
func tryFolder(in folder) (occupant string, err error) {
	const temporary = probeName + partial
	names, err := in.files()
	if err != nil {
		return "", stepFailed("list files", err)
	}
	if err := writeFile(in, temporary, probeFile()); err != nil {
		return "", stepFailed("write a file", err)
	}
	defer in.remove(temporary) // it exists only after an error
	if err := verify(in, temporary, probeFile()); err != nil {
		return "", stepFailed("read a file", err)
	}
	if err := in.rename(temporary, probeName); err != nil {
		return "", stepFailed("rename a file", err)
	}
	if err := in.remove(probeName); err != nil {
		return "", stepFailed("delete a file", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { // desktops leave hidden files
		return strings.HasPrefix(name, ".") || strings.HasPrefix(name, probeName)
	})
	return append(names, "")[0], nil
}

func stepFailed(step string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("the permission to %s is missing: %w", step, err)
	}
	return fmt.Errorf("cannot %s: %w", step, err)
}
