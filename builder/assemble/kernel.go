package assemble

import (
	"bytes"
	"cmp"
	"context"
	"debug/elf"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/builder/firmware"
	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
)

// modulesDir has one directory of modules per kernel release.
const modulesDir = "/usr/lib/modules"

// Kernel is the kernel of a tree.
type Kernel struct {
	Version string        `json:"version"` // version as uname -r prints it
	Image   images.Digest `json:"image"`   // content of vmlinuz, in the tree store
	Size    int64         `json:"size"`
}

// FindKernel returns the kernel that packages installed in /boot or, since Debian 14, next to its modules, and false
// if there is none. Two kernels are an error, because an image boots exactly one. A finished image no longer contains
// the kernel, which is in the UKI; see [Result].
func FindKernel(t tree.Tree) (Kernel, bool, error) {
	var found []Kernel
	for _, e := range slices.Concat(t.Under("/boot"), t.Under(modulesDir)) {
		version, ok := strings.CutPrefix(e.Path, "/boot/vmlinuz-")
		if !ok {
			version = path.Base(path.Dir(e.Path))
			ok = e.Path == kernelPath(version)
		}
		isCopy := slices.ContainsFunc(found, func(k Kernel) bool { return k.Version == version })
		if ok && e.Type == tree.File && !isCopy {
			found = append(found, Kernel{version, e.Blob, e.Size})
		}
	}
	switch len(found) {
	case 0:
		return Kernel{}, false, nil
	case 1:
		return found[0], true, nil
	}
	return Kernel{}, false, fmt.Errorf("cannot choose a kernel: the packages contain %s and %s",
		found[0].Version, found[1].Version)
}

// kernelPath is the location of a kernel beside its modules.
func kernelPath(version string) string { return path.Join(modulesDir, version, "vmlinuz") }

// isModule reports whether p is the path of a kernel module, compressed or not.
func isModule(p string) bool {
	return strings.HasPrefix(p, modulesDir+"/") && strings.Contains(path.Base(p), ".ko") && plainModule(p) != ""
}

// plainModule returns the path of module file p without its compression suffix, or "" if p is not a module.
func plainModule(p string) string {
	for _, suffix := range []string{"", ".xz", ".zst", ".gz"} {
		if plain, ok := strings.CutSuffix(p, suffix); ok && strings.HasSuffix(plain, ".ko") {
			return plain
		}
	}
	return ""
}

// moduleName is the kernel's name of the module in file p.
func moduleName(p string) string {
	return strings.ReplaceAll(strings.TrimSuffix(path.Base(plainModule(p)), ".ko"), "-", "_")
}

// modules returns t with only the kernel modules that the rules keep and their dependencies, decompressed and
// reindexed by the tree's own depmod. Decompressed modules keep the differences between releases small.
func (a *assembly) modules(ctx context.Context, t tree.Tree, kernel Kernel) (tree.Tree, error) {
	version := kernel.Version
	rules := a.Recipe.Kernel.Modules
	home := modulesDir + "/" + version
	depmod, ok := t.Lookup("/usr/bin/kmod")
	if !ok {
		return tree.Tree{}, fmt.Errorf("cannot index modules of kernel %s: the image has no kmod; add the package",
			version)
	}
	parts := []string{"modules 4", version, fmt.Sprint(rules), string(depmod.Blob)}
	for _, dir := range []string{home, "/usr/lib/depmod.d", "/etc/depmod.d"} {
		parts = append(parts, string(subtree(t, dir).Digest()))
	}
	key := keyOf(parts...)
	done, ok, err := a.Store.LoadTree(ctx, key)
	if err != nil {
		return tree.Tree{}, err
	}
	if !ok {
		started := time.Now()
		done, err = a.makeModules(ctx, t, home, rules)
		if err != nil {
			return tree.Tree{}, fmt.Errorf("cannot prepare modules of kernel %s: %w", version, err)
		}
		if err := a.Store.SaveTree(key, done); err != nil {
			return tree.Tree{}, err
		}
		a.Log.Info("kernel modules prepared", "kernel", version, "files", done.Len(), "bytes", done.Size(), "took",
			time.Since(started).Round(time.Millisecond))
	}
	if a.Modules != nil {
		a.Modules(done, kernel)
	}
	d := t.Draft()
	d.Empty(home)
	for _, e := range done.Under(home) {
		if err := d.Put(e); err != nil {
			return tree.Tree{}, err
		}
	}
	d.Remove(kernelPath(version))
	if err := d.Move(home+firmwareIndex, firmware.IndexPath); err != nil {
		return tree.Tree{}, err
	}
	return d.Tree()
}

// subtree returns t with only dir, its content and its parents.
func subtree(t tree.Tree, dir string) tree.Tree {
	return t.Remove(func(p string) bool { return p != dir && !strings.HasPrefix(p, dir+"/") })
}

func (a *assembly) makeModules(ctx context.Context, t tree.Tree, home string, rules []recipe.Rule) (tree.Tree, error) {
	files := map[string]tree.Entry{} // by name of the module
	wanted := []string{}
	for _, e := range t.Under(home) {
		if e.Type != tree.File || !isModule(e.Path) {
			continue
		}
		name := moduleName(e.Path)
		files[name] = e
		if recipe.DecideModule(rules, strings.TrimPrefix(e.Path, home+"/"), true) {
			wanted = append(wanted, name)
		}
	}
	kept, err := a.keepModules(ctx, files, wanted)
	if err != nil {
		return tree.Tree{}, err
	}
	d := t.Draft()
	for _, e := range files {
		d.Remove(e.Path)
	}
	if err := a.putModules(d, home, kept); err != nil {
		return tree.Tree{}, err
	}
	removeEmpty(d, home)
	pruned, err := d.Tree()
	if err != nil {
		return tree.Tree{}, err
	}
	var indexed tree.Tree
	err = a.Cores.Do(ctx, func() (err error) {
		indexed, err = a.run(ctx, depmodTree(pruned, home),
			job{name: "run depmod", script: "depmod " + path.Base(home) + "\n"})
		return err
	})
	if err != nil {
		return tree.Tree{}, err
	}
	return subtree(indexed, home), nil
}

// module is a decompressed kernel module.
type module struct {
	tree.Entry
	moduleInfo
}

// moduleInfo has the names of the modules and firmware files that a module needs.
type moduleInfo struct{ depends, firmware []string }

// firmwareIndex is the name under which the index of firmware is cached with the modules.
const firmwareIndex = "/modules.firmware"

// putModules adds modules and the index of their firmware.
func (a *assembly) putModules(d *tree.Draft, home string, modules []module) error {
	index := firmware.Index{}
	for _, m := range modules {
		if err := d.Put(m.Entry); err != nil {
			return err
		}
		index[moduleName(m.Path)] = m.firmware
	}
	return a.write(d, home+firmwareIndex, 0o644, index.Encode())
}

// keepModules decompresses the wanted modules and, iteratively, their dependencies.
func (a *assembly) keepModules(ctx context.Context, files map[string]tree.Entry, wanted []string) ([]module, error) {
	var kept []module
	seen := map[string]bool{}
	for len(wanted) > 0 {
		var round []tree.Entry
		for _, name := range wanted {
			if e, ok := files[name]; ok && !seen[name] {
				seen[name] = true
				round = append(round, e)
			}
		}
		plain := make([]module, len(round))
		g, ctx := errgroup.WithContext(ctx)
		for i, e := range round {
			a.Cores.Go(ctx, g, func() (err error) {
				plain[i], err = a.decompressModule(ctx, e)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return nil, err
		}
		kept = append(kept, plain...)
		wanted = nil
		for _, m := range plain {
			wanted = append(wanted, m.depends...)
		}
	}
	return kept, nil
}

// decompressModule returns the module as a plain file.
func (a *assembly) decompressModule(ctx context.Context, e tree.Entry) (module, error) {
	if err := ctx.Err(); err != nil {
		return module{}, err
	}
	content, err := a.Store.ReadFile(e.Blob)
	if err != nil {
		return module{}, err
	}
	if plain := plainModule(e.Path); plain != e.Path {
		buffer, ok := a.plain.Get().(*bytes.Buffer)
		if !ok {
			buffer = new(bytes.Buffer)
		}
		defer a.plain.Put(buffer)
		buffer.Reset()
		content, err = a.decompress(buffer, content)
		if err != nil {
			return module{}, fmt.Errorf("%s: %w", e.Path, err)
		}
		e.Path = plain
		e.Blob, err = a.Store.PutBytes(content)
		if err != nil {
			return module{}, err
		}
		e.Size = int64(len(content))
	}
	info, err := readModuleInfo(content)
	if err != nil {
		return module{}, fmt.Errorf("%s: %w", e.Path, err)
	}
	return module{e, info}, nil
}

// maxModule bounds a decompressed module; the largest of Debian 13 (nouveau, amdgpu) have tens of megabytes.
const maxModule = 512 << 20

// decompress decompresses b into buffer and returns its bytes.
func (a *assembly) decompress(buffer *bytes.Buffer, b []byte) ([]byte, error) {
	r, err := a.memory.Decompress(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if n, err := buffer.ReadFrom(io.LimitReader(r, maxModule+1)); err != nil || n > maxModule {
		return nil, cmp.Or(err, fmt.Errorf("more than %d bytes", maxModule))
	}
	return buffer.Bytes(), nil
}

// readModuleInfo reads a module's .modinfo section.
func readModuleInfo(content []byte) (m moduleInfo, err error) {
	f, err := elf.NewFile(bytes.NewReader(content))
	if err != nil {
		return m, err
	}
	section := f.Section(".modinfo")
	if section == nil {
		return m, nil
	}
	info, err := section.Data()
	if err != nil {
		return m, err
	}
	for line := range bytes.SplitSeq(info, []byte{0}) {
		if list, ok := bytes.CutPrefix(line, []byte("depends=")); ok && len(list) > 0 {
			m.depends = strings.Split(strings.ReplaceAll(string(list), "-", "_"), ",")
		} else if name, ok := bytes.CutPrefix(line, []byte("firmware=")); ok && len(name) > 0 {
			m.firmware = append(m.firmware, string(name))
		}
	}
	return m, nil
}

// removeEmpty removes the empty directories under dir.
func removeEmpty(d *tree.Draft, dir string) {
	full := map[string]bool{}
	for _, p := range slices.Backward(d.Under(dir)) {
		if e, _ := d.Lookup(p); e.Type == tree.Directory && !full[p] {
			d.Remove(p)
			continue
		}
		full[path.Dir(p)] = true
	}
}

// depmodTree returns the part of t that is needed to run depmod.
func depmodTree(t tree.Tree, home string) tree.Tree {
	return t.Remove(func(p string) bool {
		for _, dir := range []string{home, "/usr/bin", "/usr/sbin", "/usr/lib64", "/usr/lib/depmod.d", "/etc/depmod.d",
			"/etc/ld.so.cache", "/bin", "/sbin", "/lib", "/lib64", "/usr/lib/ld-linux-aarch64.so.1"} {
			if p == dir || strings.HasPrefix(p, dir+"/") {
				return false
			}
		}
		return !strings.HasPrefix(p, "/usr/lib/") || path.Dir(path.Dir(p)) != "/usr/lib" ||
			!strings.Contains(path.Base(p), ".so")
	})
}
