package builder

import (
	"crypto/x509"
	"fmt"

	"roost/builder/tree"
	"roost/images/uki"
)

// shim returns the files that start the image's loader, or nil if the firmware starts it directly.
func (b *pipeline) shim(t tree.Tree, cert *x509.Certificate) (*uki.Shim, error) {
	var files [][]byte
	for _, path := range b.recipe.ShimFiles() {
		e, ok := t.Lookup(path)
		if !ok {
			return nil, fmt.Errorf("cannot build %s with shim: the image has no %s; delete the rule that removes it",
				b.recipe.Name, path)
		}
		content, err := b.store.ReadFile(e.Blob)
		if err != nil {
			return nil, err
		}
		files = append(files, content)
	}
	if files == nil {
		return nil, nil
	}
	return &uki.Shim{Program: files[0], MokManager: files[1], Certificate: cert.Raw}, nil
}
