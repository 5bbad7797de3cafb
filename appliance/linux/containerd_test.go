package linux

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/images"
)

// TestImportContainers finds images as a power cut leaves them: there by name. They go by all of their names before
// they are imported, and are called whole only at the end. What people pulled stays.
func TestImportContainers(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, imagesDir), 0o755); err != nil {
		t.Fatal(err)
	}
	input := filepath.Join(root, images.IngestInput)
	if err := errors.Join(os.MkdirAll(filepath.Dir(input), 0o755), os.WriteFile(input, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	ctr := `#!/bin/sh
echo "$*" >>` + root + `/said
case "$*" in
*ls) cat <<END
REF                        TYPE                                      DIGEST    SIZE    PLATFORMS   LABELS
roost.local/pause:1.0      application/vnd.oci.image.manifest.v1+json sha256:aa 1.0 MiB linux/amd64 roost/whole=yes
roost.local/coredns:1.14.6 application/vnd.oci.image.manifest.v1+json sha256:bb 9.0 MiB linux/amd64 -
sha256:cc                  application/vnd.oci.image.manifest.v1+json sha256:bb 9.0 MiB linux/amd64 io.cri-containerd.image=managed
docker.io/people/own:1     application/vnd.oci.image.manifest.v1+json sha256:dd 9.0 MiB linux/amd64 -
END
;;
*ingest*) test -f /dev/stdin ;;
esac
`
	if err := os.WriteFile(filepath.Join(root, "ctr"), []byte(ctr), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", root+":"+os.Getenv("PATH"))
	if err := (Machine{Root: root}).ImportContainers(
		t.Context(), []string{"/all.tar"}, []string{"roost.local/pause:1.0", "roost.local/coredns:1.14.6"},
	); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(root, "said"))
	if err != nil {
		t.Fatal(err)
	}
	said := strings.Split(strings.TrimSpace(strings.ReplaceAll(string(b), "--namespace k8s.io images ", "")), "\n")
	want := []string{"ls", "rm --sync roost.local/pause:1.0 roost.local/coredns:1.14.6 sha256:cc",
		"--namespace k8s.io content ingest tar-index.json", "import /all.tar",
		"label roost.local/pause:1.0 roost/whole=yes io.cri-containerd.pinned=pinned",
		"label roost.local/coredns:1.14.6 roost/whole=yes io.cri-containerd.pinned=pinned"}
	if !slices.Equal(said, want) {
		t.Errorf("asked\n%s", strings.Join(said, "\n"))
	}
}
