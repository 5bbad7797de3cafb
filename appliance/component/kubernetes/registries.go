package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// At every pull, containerd reads registry hosts from two directories (config_path in the image's configuration):
// first /etc/containerd/certs.d, which is left to users, then ours. It reads passwords only from its main
// configuration, so that is replaced by a root-only copy with the passwords added.
const (
	registriesDir = runDir + "/certs.d"
	runtimeConf   = "etc/containerd/config.toml"
	passwordsConf = runDir + "/containerd.toml"
	runtimeExtra  = unitDir + "/containerd.service.d"
	passwordsUnit = runtimeExtra + "/passwords.conf"
)

// The daemon's relay to the site's registry. The key must exist before any host configuration names it, because
// containerd would otherwise fail every pull.
const (
	RelayAddress = "127.0.0.1:10252"
	RelayKeyFile = "run/roost/registry-relay.pem"
)

// relayHost is the host entry of the relay.
const relayHost = `[host."https://` + RelayAddress + `"]
  capabilities = ["pull", "resolve"]
  ca = "/` + RelayKeyFile + `"
  client = "/` + RelayKeyFile + `"
`

// registryFiles returns the registry host configuration (hosts.toml of containerd 1.7 and 2). containerd tries the
// site's registry, the mirrors and the upstream registry, in this order.
func (p plan) registryFiles() []component.File {
	var files []component.File
	registries := p.spec.Registries
	relayed := p.spec.UsesSiteRegistry()
	if relayed && !slices.ContainsFunc(registries, func(r spec.Registry) bool { return r.Name == spec.EveryRegistry }) {
		registries = append(slices.Clone(registries), spec.Registry{Name: spec.EveryRegistry})
	}
	for _, r := range registries {
		dir := registriesDir + "/" + r.Name
		if r.Name == spec.EveryRegistry {
			dir = registriesDir + "/_default"
		}
		var text strings.Builder
		if r.PlainHTTP {
			fmt.Fprintf(&text, "server = %s\n", quoted("http://"+r.Name))
		}
		if r.Authority != "" {
			files = append(files, component.File{Path: dir + "/ca.crt", Mode: 0o644, Text: r.Authority})
			fmt.Fprintf(&text, "ca = %s\n", quoted("/"+dir+"/ca.crt"))
		}
		text.WriteString("[host]\n") // without it, containerd refuses the file
		if relayed {
			text.WriteString(relayHost)
		}
		for _, mirror := range r.Mirrors {
			text.WriteString(p.mirror(mirror))
		}
		files = append(files, component.File{Path: dir + "/hosts.toml", Mode: 0o644, Text: text.String()})
	}
	if p.runtime != "" {
		files = append(files,
			component.File{Path: passwordsConf, Mode: 0o600, Text: p.runtime + p.passwords()},
			component.File{
				Path: passwordsUnit,
				Mode: 0o644,
				Text: "[Service]\nExecStart=\nExecStart=/usr/bin/containerd --config /" + passwordsConf + "\n",
			})
	}
	return files
}

// mirror returns the host entry of a mirror. Its scheme and CA come from the mirror's own registry entry.
func (p plan) mirror(mirror string) string {
	host, path, _ := strings.Cut(mirror, "/")
	scheme := "https"
	rest := ""
	for _, r := range p.spec.Registries {
		if r.Name == host && r.PlainHTTP {
			scheme = "http"
		}
		if r.Name == host && r.Authority != "" {
			rest = "  ca = " + quoted("/"+registriesDir+"/"+host+"/ca.crt") + "\n"
		}
	}
	url := scheme + "://" + host
	if path != "" { // used by proxies of several registries
		url += "/v2/" + path
		rest += "  override_path = true\n"
	}
	return "[host." + quoted(url) + "]\n  capabilities = [\"pull\", \"resolve\"]\n" + rest
}

// passwords returns the registry credentials as containerd configuration.
func (p plan) passwords() string {
	var text strings.Builder
	for _, r := range p.spec.Registries {
		if r.Password == "" {
			continue
		}
		host := r.Name
		if host == "docker.io" {
			host = "registry-1.docker.io" // the host that containerd contacts
		}
		fmt.Fprintf(
			&text,
			"\n[plugins.\"io.containerd.grpc.v1.cri\".registry.configs.%s.auth]\n  username = %s\n  password = %s\n",
			quoted(host),
			quoted(r.Username),
			quoted(r.Password),
		)
	}
	return text.String()
}

// quoted returns a TOML string. Without control characters, a JSON string is one.
func quoted(text string) string {
	b, err := json.Marshal(text)
	if err != nil {
		panic(err) // a string can be encoded
	}
	return string(b)
}

// runtimeSettings returns the image's containerd configuration if passwords must be added; otherwise it is empty.
func (a *Agent) runtimeSettings(k spec.Kubernetes) (string, error) {
	if !slices.ContainsFunc(k.Registries, func(r spec.Registry) bool { return r.Password != "" }) {
		return "", nil
	}
	text, err := os.ReadFile(filepath.Join("/", a.Root, runtimeConf))
	if err != nil {
		return "", fmt.Errorf("cannot write passwords of registries for containerd: %w", err)
	}
	return strings.TrimRight(string(text), "\n") + "\n", nil
}

// oldRegistries lists the files of registries that are no longer configured.
func (r *reconciler) oldRegistries() (old []string, err error) {
	wanted := r.registryFiles()
	for _, root := range []string{registriesDir, passwordsConf, runtimeExtra} {
		err := filepath.WalkDir(r.path(root), func(path string, entry fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil || entry.IsDir() {
				return err
			}
			if !slices.ContainsFunc(wanted, func(f component.File) bool { return r.path(f.Path) == path }) {
				old = append(old, path)
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("cannot list settings of registries: %w", err)
		}
	}
	return old, nil
}

func (r *reconciler) hasNoOldRegistries(context.Context) error {
	old, err := r.oldRegistries()
	if err == nil && len(old) > 0 {
		err = fmt.Errorf("%s belongs to a registry that is no longer configured", old[0])
	}
	return err
}

// removeOldRegistries removes outdated files. containerd restarts without the passwords; containers keep running.
func (r *reconciler) removeOldRegistries(ctx context.Context) error {
	old, err := r.oldRegistries()
	if err != nil {
		return err
	}
	if slices.Contains(old, r.path(passwordsUnit)) {
		if err := r.Machine.StopUnit(ctx, "containerd.service"); err != nil {
			return err
		}
	}
	for _, path := range old {
		// An empty directory would still override the default mirrors for this registry.
		if dir := filepath.Dir(path); filepath.Dir(dir) == r.path(registriesDir) && r.isUnusedDir(dir) {
			path = dir
		}
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// isUnusedDir reports whether no configured registry has files in a directory.
func (r *reconciler) isUnusedDir(dir string) bool {
	return !slices.ContainsFunc(r.registryFiles(), func(f component.File) bool {
		return filepath.Dir(r.path(f.Path)) == dir
	})
}
