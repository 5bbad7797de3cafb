package diff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

func system(r Release) items {
	d := r.Document
	size := func(n int64) string { return fmt.Sprintf("%.6g MiB", float64(n)/(1<<20)) }
	return items{
		"architecture": d.Architecture, "kernel": d.Kernel, "boot loader": d.Loader.Digest.Hex()[:12],
		"required slot": size(d.Needs.Slot), "required verity partition": size(d.Needs.Verity),
		"required ESP": size(d.Needs.ESP), "required disk": size(d.Needs.Disk), "required memory": size(d.Needs.Memory),
		"boot attempts": fmt.Sprint(d.Update.Tries), "gate timeout": fmt.Sprintf("%ds", d.Update.GateSeconds),
		"rollback floor": cmp.Or(string(d.Update.RollbackFloor), "none"),
	}
}

// commandLine omits the root hash, which differs in every release.
func commandLine(r Release) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(r.Document.CommandLine),
		func(argument string) bool { return strings.HasPrefix(argument, "roothash=") }), " ")
}

func arguments(r Release) items { return set(strings.Fields(commandLine(r))) }

func addons(r Release) items {
	all := items{}
	for _, a := range r.Document.Addons {
		all[a.Name] = strings.Join(a.Arguments, " ")
	}
	return all
}

func gates(r Release) items {
	all := items{}
	for _, g := range r.Document.Gates {
		all[g.Name] = strings.TrimSpace(g.Kind + " " + g.Unit + strings.Join(g.Exec, " "))
	}
	return all
}

func components(r Release) items {
	all := items{}
	for _, c := range r.Contents.Components {
		all.add(c.Name, c.Version)
		for _, program := range c.Programs {
			name, version, _ := strings.Cut(program, " ")
			all.add("program "+name, version)
		}
		for _, image := range c.Containers {
			all["container image "+image] = ""
		}
	}
	return all
}

func ports(r Release) items {
	all := items{}
	for _, c := range r.Contents.Components {
		for _, p := range c.Ports {
			listener := cmp.Or(p.Unit, c.Name)
			if p.Local {
				listener += " (loopback only)"
			} else if p.From != "" {
				listener += " (from " + p.From + ")"
			}
			all.add(p.String(), listener)
		}
	}
	return all
}

func setuid(r Release) items {
	all := items{}
	for _, s := range r.Contents.Setuid {
		all[s.Path] = s.Mode
		if s.Cap {
			all[s.Path] += " with capabilities"
		}
	}
	return all
}

func state(r Release) items {
	all := items{}
	for _, c := range r.Contents.Components {
		for _, s := range c.State {
			all[s.Path] = "rollback: " + s.Rollback
		}
	}
	return all
}
