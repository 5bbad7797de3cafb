package command

import (
	"bytes"
	"fmt"
	"os"

	"go.yaml.in/yaml/v3"

	"roost/images/charset"
)

// readUserData reads a file for cloud-init, which reports its mistakes only inside the guest. It removes what editors
// on Windows add: cloud-init ignores a file with a byte order mark, and a script with CRLF has no interpreter.
func readUserData(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	data = charset.Decode(data)
	first, _, _ := bytes.Cut(data, []byte("\n"))
	switch {
	case bytes.HasPrefix(first, []byte("#!")) && bytes.HasSuffix(first, []byte("\r")):
		data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	case string(bytes.TrimSpace(first)) == "#cloud-config":
		if err := yaml.Unmarshal(data, &yaml.Node{}); err != nil {
			return nil, fmt.Errorf("cloud-init would ignore %s: %w", path, err)
		}
	}
	return data, nil
}

// isHeaderless reports whether user data has none of the formats of cloud-init. It may be for Ignition instead.
func isHeaderless(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) > 0 && data[0] != '#' && !bytes.HasPrefix(data, []byte("\x1f\x8b")) && // gzip
		!bytes.Contains(bytes.ToLower(data), []byte("mime-version:"))
}
