package support

import (
	"archive/tar"
	"compress/gzip"
	"io"

	"roost/images/output"
)

// Output returns the kind of file that [Collector.Write] writes.
func Output() output.Kind {
	return output.Kind{Name: "a support bundle", Is: func(content *io.SectionReader) bool {
		plain, err := gzip.NewReader(content)
		if err != nil {
			return false
		}
		first, err := tar.NewReader(plain).Next()
		return err == nil && first.Name == "support/versions.json"
	}}
}
