package durable_test

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"roost/images/durable"
)

func TestReadJSON(t *testing.T) {
	files := fstest.MapFS{"good": {Data: []byte("7")}, "corrupt": {Data: []byte("{")}, "unreadable": {Mode: fs.ModeDir}}
	for name, want := range map[string]struct {
		value        int
		found, fails bool
	}{
		"good": {7, true, false}, "missing": {1, false, false}, "corrupt": {1, true, true},
		"unreadable": {1, false, true},
	} {
		value := 1
		found, err := durable.ReadJSON(files.ReadFile, name, &value)
		if value != want.value || found != want.found || (err != nil) != want.fails {
			t.Errorf("%s: got %d, %v, %v; want %+v", name, value, found, err, want)
		}
	}
}
