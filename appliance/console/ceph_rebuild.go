package console

import "roost/appliance/api"

func rebuildBody(*page) any { return api.RebuildRequest{Schema: 1} }

// rebuildEffect describes a rebuild of Ceph's monitors. The API refuses one that is not needed.
func rebuildEffect(*page) (*effect, error) {
	return &effect{
		Compare: []string{"hosts with monitors that are only switched off have been started"},
		Effects: []string{"a monitor is restored from a surviving one, or else from the OSDs"},
		Stops:   []string{"all daemons of Ceph, until the monitor is restored"},
		Lost: []string{"without an up-to-date surviving monitor: users created with ceph auth, options set with " +
			"ceph config, and the connections of all clients"},
		Stays: []string{"all volumes, files and objects"},
	}, nil
}
