package pack

import (
	"bufio"
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// modulesDir is the directory of kernel modules, in the tree and in the initrd.
const modulesDir = "/usr/lib/modules"

// DefaultInitrdModules returns the modules that find, open and mount a root image on common machines: disks, NICs,
// file systems, dm-verity, watchdogs, pstore and TPMs.
func DefaultInitrdModules() []recipe.Rule {
	names := strings.Fields(`
		virtio_pci virtio_mmio virtio_net virtio_blk virtio_scsi virtio_rng virtio_console
		nvme vmd pci_hyperv ahci ata_piix ata_generic sd_mod sr_mod usb_storage uas xhci_pci xhci_hcd ehci_pci ohci_pci uhci_hcd
		mpt3sas mpi3mr megaraid_sas smartpqi aacraid hpsa mptsas mptspi vmw_pvscsi hv_storvsc xen_blkfront sdhci_pci sdhci_acpi mmc_block
		erofs overlay dm_mod dm_verity vfat nls_cp437 nls_iso8859_1 nls_ascii nls_utf8 loop ext4 isofs
		efi_pstore efivarfs qemu_fw_cfg
		e1000 e1000e igb igc ixgbe ixgbevf i40e iavf ice bnxt_en bnx2x tg3 mlx4_en mlx5_core r8169 atlantic ena vmxnet3 hv_netvsc hv_vmbus
		bnx2 qede amd_xgbe sfc cxgb4 r8152 cdc_ncm asix
		iTCO_wdt lpc_ich i2c_i801 i6300esb sp5100_tco hpwdt ipmi_watchdog ipmi_si wdat_wdt
		tpm_tis tpm_crb tpm_tis_spi tpm_tis_i2c tpm_tis_i2c_cr50 tpm_ftpm_tee optee
		intel_lpss_acpi intel_lpss_pci i2c_designware_pci i2c_designware_platform spi_pxa2xx_pci spi_pxa2xx_platform`)
	rules := make([]recipe.Rule, 0, len(names))
	for _, n := range names {
		rules = append(rules, recipe.Rule{Keep: true, Pattern: n})
	}
	return rules
}

// requiredModules returns the modules that /init loads by name. No machine boots without them, so a recipe cannot drop
// them.
func requiredModules() []string {
	return []string{"efivarfs", "efi_pstore", "loop", "dm_mod", "dm_verity", "erofs", "overlay", "ext4", "isofs"}
}

// moduleSet is the modules selected for an initrd, with the matching lines of depmod's indexes.
type moduleSet struct {
	home    string          // directory of the kernel release in the tree
	chosen  map[string]bool // modules by name
	files   []tree.Entry    // chosen modules, sorted by path
	dep     []byte          // modules.dep, modules.alias and modules.softdep for these modules
	alias   []byte
	softdep []byte
	drivers []string // names of the selected and built-in drivers, sorted
}

// chooseModules applies the rules to the tree's modules and adds their dependencies, including soft ones.
func chooseModules(in Input) (*moduleSet, error) {
	rules := in.InitrdModules
	if len(rules) == 0 {
		rules = DefaultInitrdModules()
	}
	x := moduleIndex{home: path.Join(modulesDir, in.Kernel.Version), files: map[string]string{},
		needs: map[string][]string{}, aliases: map[string][]string{}}
	lines := map[string][]string{}
	for _, name := range []string{"modules.dep", "modules.alias", "modules.softdep"} {
		e, ok := in.Tree.Lookup(path.Join(x.home, name))
		if !ok {
			return nil, fmt.Errorf("the tree has no %s", path.Join(x.home, name))
		}
		text, err := in.Store.ReadFile(e.Blob)
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", e.Path, err)
		}
		lines[name] = contentLines(text)
	}
	x.read(lines)

	chosen := map[string]bool{}
	for _, name := range requiredModules() {
		x.choose(name, chosen)
	}
	for name, file := range x.files {
		if recipe.DecideModule(rules, file, false) {
			x.choose(name, chosen)
		}
	}
	builtin, err := builtinDrivers(in, x.home)
	if err != nil {
		return nil, err
	}
	m := &moduleSet{home: x.home, chosen: chosen, drivers: builtin}
	for _, line := range lines["modules.dep"] {
		file, _, _ := strings.Cut(line, ":")
		if !chosen[moduleName(file)] {
			continue
		}
		e, ok := in.Tree.Lookup(path.Join(x.home, file))
		if !ok {
			return nil, fmt.Errorf("modules.dep lists %s, which is not in the tree", file)
		}
		if !strings.HasSuffix(e.Path, ".ko") {
			return nil, fmt.Errorf("kernel module %s is compressed; the tree must contain uncompressed modules",
				e.Path)
		}
		m.files = append(m.files, e)
		// Out-of-tree modules are in directories such as extra and updates, and may be disk drivers too.
		if strings.HasPrefix(file, driversDir) || !strings.HasPrefix(file, "kernel/") {
			m.drivers = append(m.drivers, moduleName(file))
		}
		m.dep = append(append(m.dep, line...), '\n')
	}
	slices.Sort(m.drivers)
	slices.SortFunc(m.files, func(a, b tree.Entry) int { return strings.Compare(a.Path, b.Path) })
	m.alias = keepLines(lines["modules.alias"], func(f []string) bool { return len(f) == 3 && chosen[canonical(f[2])] })
	m.softdep = keepLines(lines["modules.softdep"], func(f []string) bool {
		return len(f) > 1 &&
			chosen[canonical(f[1])]
	})
	return m, nil
}

// driversDir is the directory of drivers, relative to that of a kernel release.
const driversDir = "kernel/drivers/"

// builtinDrivers returns the names of the drivers that are built into the kernel.
func builtinDrivers(in Input, home string) ([]string, error) {
	e, ok := in.Tree.Lookup(path.Join(home, "modules.builtin"))
	if !ok {
		return nil, nil
	}
	text, err := in.Store.ReadFile(e.Blob)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", e.Path, err)
	}
	var names []string
	for _, file := range contentLines(text) {
		if strings.HasPrefix(file, driversDir) {
			names = append(names, moduleName(file))
		}
	}
	return names, nil
}

// moduleIndex is the parsed content of depmod's indexes.
type moduleIndex struct {
	home    string
	files   map[string]string   // name to path below home
	needs   map[string][]string // hard and soft dependencies by module name
	aliases map[string][]string // plain alias, such as crc32c, to the modules that provide it
}

func (x *moduleIndex) read(lines map[string][]string) {
	for _, line := range lines["modules.dep"] {
		file, needs, _ := strings.Cut(line, ":")
		name := moduleName(file)
		x.files[name] = file
		for _, n := range strings.Fields(needs) {
			x.needs[name] = append(x.needs[name], moduleName(n))
		}
	}
	for _, line := range lines["modules.alias"] {
		if f := strings.Fields(line); len(f) == 3 {
			x.aliases[canonical(f[1])] = append(x.aliases[canonical(f[1])], canonical(f[2]))
		}
	}
	for _, line := range lines["modules.softdep"] {
		f := strings.Fields(line)
		for i := 2; i < len(f); i++ {
			if !strings.HasSuffix(f[i], ":") {
				x.needs[canonical(f[1])] = append(x.needs[canonical(f[1])], canonical(f[i]))
			}
		}
	}
}

// choose adds a module, or all providers of an alias, and their dependencies. Built-in modules are not in the index.
func (x *moduleIndex) choose(name string, chosen map[string]bool) {
	if _, ok := x.files[name]; !ok {
		for _, provider := range x.aliases[name] {
			if _, ok := x.files[provider]; ok {
				x.choose(provider, chosen)
			}
		}
		return
	}
	if chosen[name] {
		return
	}
	chosen[name] = true
	for _, n := range x.needs[name] {
		x.choose(n, chosen)
	}
}

// moduleName turns kernel/fs/nls/nls_iso8859-1.ko into nls_iso8859_1.
func moduleName(file string) string {
	name, _, _ := strings.Cut(path.Base(file), ".ko")
	return canonical(name)
}

// canonical folds '-' to '_', which are equivalent in module names.
func canonical(name string) string { return strings.ReplaceAll(name, "-", "_") }

func contentLines(text []byte) []string {
	var lines []string
	s := bufio.NewScanner(bytes.NewReader(text))
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		if line := strings.TrimSpace(s.Text()); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

func keepLines(lines []string, keep func(fields []string) bool) []byte {
	var out []byte
	for _, line := range lines {
		if keep(strings.Fields(line)) {
			out = append(append(out, line...), '\n')
		}
	}
	return out
}
