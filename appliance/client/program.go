package client

import (
	"path"
	"runtime/debug"
	"strings"
)

// Program is the build information that the Go toolchain embeds in a binary.
type Program struct {
	Name      string `json:"name"`
	Version   string `json:"version"`            // module version: a tag, a pseudo-version, or devel
	Revision  string `json:"revision,omitempty"` // commit of its sources
	Time      string `json:"time,omitempty"`     // time of that commit, RFC 3339
	Modified  bool   `json:"modified,omitempty"` // the sources had changes that were not committed
	Toolchain string `json:"toolchain"`
	Platform  string `json:"platform"`
}

// ThisProgram describes the running program.
func ThisProgram() Program {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return describe(info)
}

func describe(info *debug.BuildInfo) Program {
	set := map[string]string{}
	for _, s := range info.Settings {
		set[s.Key] = s.Value
	}
	p := Program{
		Name: "roost", Version: strings.Trim(info.Main.Version, "()"),
		Toolchain: info.GoVersion, Platform: set["GOOS"] + "/" + set["GOARCH"],
		Revision: set["vcs.revision"], Time: set["vcs.time"], Modified: set["vcs.modified"] == "true",
	}
	if info.Path != "" {
		p.Name = path.Base(info.Path)
	}
	if p.Version == "" {
		p.Version = "devel"
	}
	return p
}

// String returns a one-line description for users.
func (p Program) String() string {
	from := ""
	if p.Revision != "" {
		from = "commit " + p.Revision[:min(12, len(p.Revision))]
		if p.Modified {
			from += " with changes"
		}
		from += ", "
	}
	return p.Name + " " + p.Version + " (" + from + p.Toolchain + ", " + p.Platform + ")"
}

// UserAgent returns the program's User-Agent header.
func (p Program) UserAgent() string { return p.Name + "/" + p.Version + " (" + p.Platform + ")" }
