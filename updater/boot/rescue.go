package boot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	rescueOption = "Roost rescue" // frozen: identifies the option

	// loaderTrial ends the base name of the copy of a UKI that tries a loader.
	loaderTrial = "_with_loader" // frozen: no version or rebuild has a name that ends like this

	shimGUID = "605dab50-e046-4300-abb6-3dd810dd8b23"
)

// LoaderTrial returns the copy of the UKI that tries a loader from the rescue partition.
func (u UKI) LoaderTrial() UKI {
	u.Base += loaderTrial
	return u
}

// AddonPath returns the path of an add-on's file below EFI/Linux.
func (u UKI) AddonPath(file string) string { return u.addonDir() + file }

// Open opens an intact copy of a UKI under any of its names.
func (e ESP) Open(uki UKI) (io.ReadCloser, error) { return e.intact(uki) }

// Restore copies a good UKI and its add-ons from the rescue partition.
func (e ESP) Restore(ctx context.Context, uki UKI, rescue ESP) error {
	source := uki
	if err := rescue.Intact(uki); err != nil {
		source = uki.LoaderTrial()
		if rescue.Intact(source) != nil {
			return err
		}
	}
	addons, err := rescue.Addons(source)
	if err == nil {
		err = e.SetAddons(ctx, uki, addons)
	}
	if err != nil {
		return err
	}
	return e.ensure(ctx, uki, Name{Base: uki.Base}, rescue.opener(source))
}

// SetRescue puts an option for the rescue partition behind those for the primary one, together with any that the
// firmware has created for it. If the primary partition has none, as after a disk image, [BootOptions] are appended
// first. The order of all other options is the operator's, and is not changed.
func (v Variables) SetRescue(architecture string, primary, rescue Option) error {
	existing, err := v.options()
	if err != nil {
		return err
	}
	order, err := v.numbers("BootOrder")
	if err != nil {
		return err
	}
	leadsTo := func(o Option, number uint16) bool {
		value, _ := v.read(fmt.Sprintf("Boot%04X", number), globalGUID) // options has read it
		return partitionOf(value) == o.Partition
	}
	rescue.Description = rescueOption
	rescue.Path = LoaderPaths(architecture)[0]
	options := []Option{rescue}
	if !slices.ContainsFunc(order, func(n uint16) bool { return leadsTo(primary, n) }) {
		options = append(BootOptions(architecture, primary), rescue)
	}
	for _, option := range options {
		number, err := v.putOption(option, existing)
		if err != nil {
			return err
		}
		if !slices.Contains(order, number) {
			order = append(order, number)
		}
	}
	var others, rescues []uint16
	behind := 0
	for _, number := range order {
		if leadsTo(rescue, number) {
			rescues = append(rescues, number)
		} else {
			others = append(others, number)
			if leadsTo(primary, number) {
				behind = len(others)
			}
		}
	}
	return v.setOrder(slices.Insert(others, behind, rescues...))
}

// BootRescueNext selects the option of [Variables.SetRescue] for the next boot only.
func (v Variables) BootRescueNext() error {
	existing, err := v.options()
	for number, description := range existing {
		if description == rescueOption {
			return v.write("BootNext", binary.LittleEndian.AppendUint16(nil, number))
		}
	}
	return errors.Join(errors.New("the firmware has not stored the boot option"), err)
}

// CancelRescueNext undoes [Variables.BootRescueNext]. It keeps the selection of any other option.
func (v Variables) CancelRescueNext() error {
	next, err := v.numbers("BootNext")
	if err != nil || len(next) != 1 {
		return err
	}
	if existing, err := v.options(); err != nil || existing[next[0]] != rescueOption {
		return err
	}
	return v.remove("BootNext", globalGUID)
}

// Loader returns the name and version of the loader that ran last, and the UUID of the partition of the one that ran
// first in this boot.
func (v Variables) Loader() (info, partition string, err error) {
	info, err = v.text("LoaderInfo")
	if err != nil {
		return "", "", err
	}
	partition, err = v.text("LoaderDevicePartUUID")
	return info, strings.ToLower(partition), err
}

// SBATLevel returns the revocations that shim has applied to this boot, if any, and whether a shim would enforce them.
func (v Variables) SBATLevel() (level string, enforced bool, err error) {
	secure, err := v.read("SecureBoot", globalGUID)
	if err != nil {
		return "", false, err
	}
	text, err := v.read("SbatLevelRT", shimGUID)
	return string(text), slices.Equal(secure, []byte{1}), err
}
