package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/images/durable"
)

// Writer saves sites, and is safe for concurrent use with different ones. It opens the ledger only once, because that
// lists all its files, and deletes the temporary ones.
type Writer struct {
	open func() (*durable.Dir, error)
}

// NewWriter returns a writer, which opens the ledger when it saves its first site.
func NewWriter() *Writer {
	return &Writer{open: sync.OnceValues(func() (*durable.Dir, error) {
		dir, err := Dir()
		if err != nil {
			return nil, err
		}
		return durable.Open(dir, 0o600)
	})}
}

// Save signs the changed admission of a site, records it, and then sends it to the hub.
func (w *Writer) Save(ctx context.Context, s *Site) (err error) {
	s.Entry.Admission, err = s.Hub.SignAdmission(*s.Admission, s.Version)
	if err != nil {
		return err
	}
	*s.Admission = charter.Content[api.Admission](s.Entry.Admission)
	if s.Plan == nil {
		s.Entry.RootKey = ""
	}
	err = errors.Join(w.write(s.Site, s.Entry), w.write("name-"+s.Name, Entry{Admission: s.Entry.Admission}))
	if err != nil {
		return fmt.Errorf("cannot record site %s: %w", s.Name, err)
	}
	return s.Hub.SendAdmission(ctx, s.Entry.Admission)
}

func (w *Writer) write(name string, entry Entry) error {
	files, err := w.open()
	if err != nil {
		return err
	}
	text, _ := json.Marshal(entry) // it has only plain values
	return files.Write(name+".json", text)
}
