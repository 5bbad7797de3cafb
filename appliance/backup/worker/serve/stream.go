package serve

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
	"roost/appliance/linux/sparse"
)

// withSocket calls do with a connection to the control plane.
func withSocket(ctx context.Context, socket string, do func(net.Conn) error) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return do(conn)
}

// addStream adds the disks, the files and the consistency that a host sends to an item.
func addStream(ctx context.Context, item *repository.Item, socket string) {
	item.Stream = func(open func(string, int64) (io.WriterAt, error)) error {
		return withSocket(ctx, socket, func(conn net.Conn) error {
			end, err := sparse.Read(bufio.NewReader(conn), open)
			if err != nil {
				return err
			}
			known := []string{api.ConsistencyFrozen, api.ConsistencyPaused, api.ConsistencyStopped}
			item.Labels[labelConsistency] = api.ConsistencyCrash
			if slices.Contains(known, end.Consistency) {
				item.Labels[labelConsistency] = end.Consistency
			}
			for name, data := range end.Files {
				if item.Files[name] != nil {
					return fmt.Errorf("the host must not send the file %s", name)
				}
				item.Files[name] = io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
			}
			return nil
		})
	}
}

func (s *server) send(ctx context.Context, in *worker.Transfer) error {
	b, err := s.find(ctx, in.Backup)
	if err != nil {
		return err
	}
	end := sparse.Trailer{Files: map[string][]byte{}}
	for _, name := range in.Files {
		end.Files[name], err = s.readFile(ctx, &worker.Part{Backup: b.ID, Name: name})
		if err != nil {
			return err
		}
	}
	return withSocket(ctx, in.Socket, func(conn net.Conn) error {
		w := &sparse.Writer{To: conn}
		for _, d := range b.Disks {
			if len(in.Disks) > 0 && !slices.Contains(in.Disks, d.Name) {
				continue
			}
			if err := w.Disk(d.Name, d.Size); err != nil {
				return err
			}
			if err := s.repository.ReadDisk(ctx, b, d.Name, w); err != nil {
				return err
			}
		}
		return w.End(end)
	})
}
