package recipe

import (
	"fmt"
	"path"
	"strings"

	"go.yaml.in/yaml/v3"
)

// imagePath decodes an absolute path that is allowed in the image.
func (d *decoder) imagePath(n *yaml.Node, what string) string {
	s, ok := d.text(n, what)
	if !ok {
		return ""
	}
	clean := path.Clean("/" + s)
	if clean == "/" {
		d.report(n, "the root of the image is not a valid "+what, `write a path under it, like "/etc/motd"`)
		return ""
	}
	if s != clean || strings.ContainsAny(s, "\n\x00") {
		d.report(n, fmt.Sprintf("%q is not a clean absolute path", shorten(s)), fmt.Sprintf("write %q", shorten(clean)))
		return ""
	}
	if problem, fix := checkImagePath(clean); problem != "" {
		d.report(n, problem, fix)
		return ""
	}
	return clean
}

// filePath decodes the path of a files entry. It may be the root, because a source directory can overlay the entire
// image.
func (d *decoder) filePath(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode && n.Value == "/" {
		return "/"
	}
	return d.imagePath(n, "path")
}

// checkImagePath returns why a clean path is not allowed in the image, and a fix. Both are empty if it is allowed.
func checkImagePath(clean string) (problem, fix string) {
	top, _, _ := strings.Cut(clean[1:], "/")
	switch top {
	case "bin", "sbin", "lib", "lib64", "lib32":
		return fmt.Sprintf("/%s is a link to /usr/%s", top, top), fmt.Sprintf("write %q", "/usr"+clean)
	case "dev", "proc", "sys", "run", "tmp":
		return fmt.Sprintf("/%s is a mount point at run time", top), "write a path in /usr or /etc"
	case "boot", "efi":
		return fmt.Sprintf(
			"/%s is empty in the image: the kernel and initrd are in a separate signed file",
			top,
		), "write a path in /usr or /etc"
	case "var":
		return "/var holds host state and is not part of the image",
			"add a file in /usr/lib/tmpfiles.d that creates it on boot"
	}
	return "", ""
}
