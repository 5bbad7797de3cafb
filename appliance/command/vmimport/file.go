package vmimport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"roost/appliance/component/openstack/vmimage"
)

const flatten = "convert it to a single file with qemu-img convert -O qcow2"

// files is a VM in files on this computer.
type files struct {
	vm      *VM
	bundles map[string]bundle // bundles by the name of each disk; none for an empty one
	digests manifest
	opened  []io.Closer
}

// bundle opens the files of an OVA or a directory by their names with slashes, and no others.
type bundle func(name string) (*io.SectionReader, error)

func (s *Source) openFiles(names []string) error {
	f := &files{bundles: map[string]bundle{}}
	s.Location = filepath.Base(names[0])
	s.origin = f
	s.closer = f
	extension := filepath.Ext(s.Location)
	switch strings.ToLower(extension) {
	case ".ova", ".ovf":
		if len(names) > 1 {
			return errors.New("it names its own disks; give no further files")
		}
		if strings.EqualFold(extension, ".ova") {
			return f.openOVA(names[0])
		}
		return f.openOVF(f.directory(filepath.Dir(names[0])), s.Location)
	case ".vmx":
		return errors.New("a .vmx file is read only on its host; use esxi://USER@HOST/NAME, or give the VMDK files")
	}
	f.vm = &VM{Name: strings.TrimSuffix(s.Location, extension), AnyGuest: true, AnyFirmware: true}
	f.vm.NICs = []NIC{{Name: "net0"}}
	for i, name := range names {
		file, err := f.keep(os.Open(name)) // the operator has chosen it, so it may be a link or a device
		if err != nil {
			return err
		}
		disk := fmt.Sprint("disk", i)
		base := filepath.Base(name)
		others := f.directory(filepath.Dir(name))
		f.vm.addDisk(disk, "", base)
		f.bundles[disk] = func(name string) (*io.SectionReader, error) {
			if name == base {
				return file, nil
			}
			return others(name)
		}
	}
	return nil
}

// keep returns the content of a file that has just been opened, and closes it with f.
func (f *files) keep(file *os.File, err error) (*io.SectionReader, error) {
	if err != nil {
		return nil, err
	}
	f.opened = append(f.opened, file)
	size, err := file.Seek(0, io.SeekEnd)
	return io.NewSectionReader(file, 0, size), err
}

func (f *files) directory(dir string) bundle {
	return func(name string) (*io.SectionReader, error) { return f.keep(os.OpenInRoot(dir, name)) }
}

// Close closes the files.
func (f *files) Close() error {
	for _, file := range f.opened {
		file.Close()
	}
	return nil
}

func (f *files) blocker(context.Context) (string, error) { return "", nil }

func (f *files) describe(context.Context) (*VM, error) { return f.vm, nil }

func (f *files) attach(ctx context.Context, d *Disk) error {
	if d.Origin == "" {
		d.Format = "raw"
		d.boots = vmimage.BootsNever
		d.content = localDisk{io.NewSectionReader(zeros{}, 0, d.Size)}
		return nil
	}
	open := func(name string) (*io.SectionReader, error) {
		file, err := f.bundles[d.Name](name)
		if err != nil {
			return nil, err
		}
		return file, f.digests.verify(ctx, name, file)
	}
	file, err := open(d.Origin)
	if err != nil {
		return err
	}
	header := readText(file, 0, maxDescriptor)
	if file.Size() < maxDescriptor && strings.Contains(header, "createType") && !strings.HasPrefix(header, "KDMV") {
		file, err = openExtent(parseDescriptor(header), path.Dir(d.Origin), open)
		if err != nil {
			return err
		}
		start := readText(file, 0, vmimage.StartSize)
		if err := vmimage.CheckPartitions([]byte(start), file.Size()); err != nil {
			return err
		}
		d.Format = "raw"
		d.Capacity = 0
		d.setStart(start)
	} else if err := inspect(file, d); err != nil {
		return err
	}
	d.Size = file.Size()
	d.content = localDisk{file}
	return nil
}

func readText(file io.ReaderAt, offset int64, limit int) string {
	text := make([]byte, limit)
	n, _ := file.ReadAt(text, offset) // the transfer reports an error
	return string(text[:n])
}

func openExtent(d *descriptor, dir string, open bundle) (*io.SectionReader, error) {
	extent, err := d.flatExtent()
	if err != nil {
		return nil, fmt.Errorf("%w; if you trust it, %s", err, flatten)
	}
	file, err := open(path.Join(dir, extent.file))
	if err != nil {
		return nil, err
	}
	if file.Size() < extent.size {
		return nil, fmt.Errorf("%s is truncated; copy it again", extent.file)
	}
	return io.NewSectionReader(file, 0, extent.size), nil
}

// inspect completes a disk from its header. It refuses early what the site would refuse after the transfer.
func inspect(file *io.SectionReader, d *Disk) error {
	header, err := vmimage.ReadHeader(file)
	switch {
	case errors.Is(err, vmimage.ErrLUKS): // a guest may have encrypted its data disk
		header.Format = "raw"
		d.boots = vmimage.BootEncrypted
	case err != nil:
		return err
	case header.Format == "iso":
		return errors.New("it is an ISO; install from it with roost vm create --iso")
	default:
		d.setStart(string(header.Start))
	}
	d.Format = header.Format
	d.Capacity = header.Capacity
	return nil
}
