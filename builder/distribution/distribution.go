// Package distribution describes the apt-based distributions that images are built from. The builder has no code for a
// particular one: a distribution is a record in distributions.yaml, its keys in recipes/keys, and a part that lists
// its suites.
package distribution

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

// Default is the distribution of a recipe that names none.
const Default = "debian"

// Distribution is the record of one distribution.
type Distribution struct {
	Name         string   // name in recipes and package URLs; also the prefix of its files in recipes/keys
	Title        string   // name in messages
	Like         string   // ID_LIKE of os-release(5)
	Experimental bool     // no image from its real archive has booted
	Components   []string // components of its suites
	// Codenames and Directories identify its mirrors among the apt sources of the build computer.
	Codenames, Directories []string
	// Kernels has, for each flavor, the suffix of its package names. ARCH is replaced by the architecture.
	Kernels map[string]string
	// Modules replaces "linux-image-" in the name of a kernel package to name a package with further modules, on
	// which the kernel does not depend. It is empty if there is none.
	Modules string
	// Emulator is the package with a static qemu-aarch64. It is empty if no mirror has both architectures.
	Emulator string
	// Firmware names the packages with device firmware and CPU microcode.
	Firmware struct {
		Components []string
		Packages   map[string][]string // packages by architecture, or "all"
	}
}

//go:embed distributions.yaml
var text []byte

var records = sync.OnceValue(func() (list []Distribution) {
	if err := yaml.Unmarshal(text, &list); err != nil {
		panic(err) // the embedded file is wrong
	}
	return list
})

// Named returns the distribution with one of the [Names]. For any other name it returns the default.
func Named(name string) Distribution {
	return records()[max(0, slices.Index(Names(), name))]
}

// Names returns the names of all distributions, the default first.
func Names() (names []string) {
	for _, d := range records() {
		names = append(names, d.Name)
	}
	return names
}

// Components returns the components of all distributions.
func Components() (names []string) {
	for _, d := range records() {
		names = append(names, d.Components...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// KernelSuffix returns the end of the package names of a kernel flavor, or "" if the distribution has no such flavor.
func (d Distribution) KernelSuffix(flavor, architecture string) string {
	return strings.ReplaceAll(d.Kernels[flavor], "ARCH", architecture)
}

// KernelFlavor returns the flavor of a kernel build, such as linux-image-6.12.1+deb13-rt-amd64, or "" for any other
// package.
func (d Distribution) KernelFlavor(name, architecture string) (flavor string) {
	abi, ok := strings.CutPrefix(name, "linux-image-")
	if !ok || abi == "" || abi[0] < '0' || abi[0] > '9' {
		return ""
	}
	for f := range d.Kernels {
		if strings.HasSuffix(abi, "-"+d.KernelSuffix(f, architecture)) && len(d.Kernels[f]) > len(d.Kernels[flavor]) {
			flavor = f
		}
	}
	return flavor
}
