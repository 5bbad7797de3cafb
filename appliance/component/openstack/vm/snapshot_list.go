package vm

import "context"

// DiskSnapshot is a snapshot in cinder. That of a VM has one for each of its volumes.
type DiskSnapshot struct {
	ID, Name string
	Volume   string `json:"volume_id"`
}

// DiskSnapshots returns the snapshots of all projects that cinder considers usable.
func (m *Manager) DiskSnapshots(ctx context.Context) (all []DiskSnapshot, err error) {
	c, err := m.connect(ctx)
	if err != nil || !c.volumes {
		return nil, err
	}
	for marker := ""; ; marker = "&marker=" + all[len(all)-1].ID {
		var page struct{ Snapshots []DiskSnapshot }
		if err := c.get(ctx, cinder, "snapshots?all_tenants=1&status=available&limit=1000"+marker, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Snapshots...)
		if len(page.Snapshots) < 1000 {
			return all, nil
		}
	}
}
