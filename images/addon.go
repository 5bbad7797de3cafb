package images

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Addon is a named set of kernel arguments that a host can select. Its file is a PE add-on (systemd-stub(7)): the stub
// appends the arguments to the UKI's command line if the firmware accepts the signature.
//
// The file is part of the release document, because released versions reject a manifest with further layers.
type Addon struct {
	Name      string   `json:"name"`
	Arguments []string `json:"arguments"`
	File      []byte   `json:"file,omitempty"` // signed with the key of the UKI
}

// Addons is a list of add-ons, sorted by name.
type Addons []Addon

// AddonsPath is the file in an image that repeats the add-ons of its release as JSON. A host does not store the release
// document.
const AddonsPath = "/usr/lib/roost/addons.json"

// Names returns the names of the add-ons.
func (l Addons) Names() (names []string) {
	for _, a := range l {
		names = append(names, a.Name)
	}
	return names
}

// Select returns the add-ons that have one of the names.
func (l Addons) Select(names []string) Addons {
	return slices.DeleteFunc(slices.Clone(l), func(a Addon) bool { return !slices.Contains(names, a.Name) })
}

// CheckAddon returns an error that lists the release's add-ons, unless one has this name.
func (d *Declaration) CheckAddon(name string) error {
	switch {
	case d == nil || len(d.Addons) == 0:
		return fmt.Errorf("no kernel add-on %q, nor any other", name)
	case !slices.Contains(d.Addons, name):
		return fmt.Errorf("no kernel add-on %q, only %s", name, strings.Join(d.Addons, ", "))
	}
	return nil
}

var (
	// The kernel removes quotes, and passes unknown words to init as options or environment variables. A parameter
	// therefore has no quotes, and starts in lower case unless it is a module's.
	parameterPattern = regexp.MustCompile(`^([a-z][a-z0-9_-]+|[A-Za-z0-9][\w-]*\.[\w.-]+)(=[!#-&(-~]*)?$`)

	// These match parameter names with '_' for '-', which the kernel treats as equal.
	selectsCode = regexp.MustCompile(`^((rd)?init|(no)?initrd.*|root.*|usrhash|fstab|single|rescue|emergency|` +
		`(rd|systemd|udev|mount|luks|sysctl|firmware_class)\..*)$`)
	weakensVerification = regexp.MustCompile(`^(lockdown|lsm|security|module\.sig_enforce|initcall_blacklist|` +
		`acpi_rsdp|efivar_ssdt|ima_appraise|e?kgdb.*|(dm_verity|dm_mod)\..*)$`)
	preventsFallback = regexp.MustCompile(`^(panic|efi|noefi)$`)
)

// CheckAddonArgument returns why an add-on must not have a kernel argument, or nil. Write access to the EFI system
// partition is enough to enable a signed add-on, so none may bypass verified boot. Only the builder applies this rule,
// so that it can change.
func CheckAddonArgument(argument string) error {
	name, _, _ := strings.Cut(strings.ReplaceAll(argument, "-", "_"), "=")
	switch {
	case !parameterPattern.MatchString(argument):
		return errors.New("it is not one kernel parameter without quotes")
	case selectsCode.MatchString(name) || strings.Contains(argument, "roothash"):
		return errors.New("it can change which programs run")
	case weakensVerification.MatchString(name):
		return errors.New("it can disable verified boot or kernel lockdown")
	case preventsFallback.MatchString(name):
		return errors.New("it can keep a host from recovering after a failed boot")
	}
	return nil
}

// validate checks that the names are valid in files, and that any selection fits after the UKI's command line.
func (l Addons) validate(commandLine string) error {
	length := len(commandLine)
	for i, a := range l {
		if _, err := ParseName(a.Name); err != nil {
			return err
		}
		if i > 0 && l[i-1].Name >= a.Name {
			return fmt.Errorf("want sorted and without repeats, got %s after %s", a.Name, l[i-1].Name)
		}
		if len(a.Arguments) == 0 || len(a.File) == 0 {
			return fmt.Errorf("%s has no arguments or no file", a.Name)
		}
		length += 1 + len(strings.Join(a.Arguments, " "))
		if length >= maxLine {
			return fmt.Errorf("the command line with all add-ons exceeds %d bytes; remove some arguments", maxLine-1)
		}
	}
	return nil
}
