package spec

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
)

const (
	// AnyClass is the value of [Ceph].DeviceClass that puts the pools on all disks.
	AnyClass = "any"
	// AutoMemory is the value of [Ceph].OSDMemory that follows the size of each host.
	AutoMemory = "auto"
)

// className matches the names of device classes that need no quotes in a CRUSH map.
var className = regexp.MustCompile(`^[a-z][a-z0-9]{0,31}$`)

// OSDMemoryBytes returns the configured memory target of an OSD; 0 if it depends on the host.
func (c Ceph) OSDMemoryBytes() int64 { return parseSize(c.OSDMemory) }

func (c Ceph) validateHardware() error {
	if size := c.OSDMemoryBytes(); c.OSDMemory != "" && c.OSDMemory != AutoMemory && (size < 1<<30 || size > 64<<30) {
		return fmt.Errorf("cannot use osdMemory %q for Ceph: want auto, or whole MiB or GiB from 1GiB to 64GiB, "+
			"such as 1536MiB", c.OSDMemory)
	}
	var classes []string
	if c.DeviceClass != "" && c.DeviceClass != AnyClass {
		classes = append(classes, c.DeviceClass)
	}
	for _, pool := range slices.Sorted(maps.Keys(c.PoolClasses)) {
		if len(classes) == 0 { // Ceph's autoscaler ignores pools whose rules overlap
			return fmt.Errorf("cannot give pool %q a class while the other pools use all disks: "+
				"also set deviceClass, such as ssd", pool)
		}
		classes = append(classes, c.PoolClasses[pool])
	}
	for _, d := range c.Disks {
		if d.Class != "" {
			classes = append(classes, d.Class)
		}
	}
	for _, class := range classes {
		if class == AnyClass || !className.MatchString(class) {
			return fmt.Errorf("cannot use device class %q for Ceph: want hdd, ssd, or a name of up to 32 of a-z "+
				"and 0-9 that starts with a letter and is not %q", class, AnyClass)
		}
	}
	return nil
}
