package probe

import (
	"context"
	"path"
	"strings"

	"github.com/moby/sys/mountinfo"

	volumes "roost/appliance/component/volume/health"
	"roost/appliance/spec"
)

// volumeFaults reports the faults that the volume driver has found, and the errors of service groups' volumes, which no
// driver watches. It accesses no volume.
func (p *Probes) volumeFaults(_ context.Context, f *result) {
	t := tree(p.Root)
	faults := volumes.Files{Root: p.Root}.Faults(p.Now())
	if t.exists(volumes.ServiceDir) {
		all, _ := mountinfo.GetMountsFromReader(strings.NewReader(t.text("proc/self/mountinfo")), nil) // none, then
		for _, m := range all {
			if dir, name := path.Split(m.Mountpoint); dir == volumes.ServiceDir && t.hasErrors(&mounted{Info: m}) {
				faults = append(faults, volumes.Fault{
					Volume: spec.ServicePool + "/" + name, Kind: volumes.Failed, Cause: "its file system has errors",
				})
			}
		}
	}
	for _, fault := range faults {
		c := f.add(string(fault.Kind), part("filesystem/"+fault.Volume), "volume "+fault.Volume+": "+fault.Cause)
		c.Next = strings.ReplaceAll(c.Next, "VOLUME", fault.Volume)
		if pool, image := path.Split(fault.Volume); pool == spec.ServicePool+"/" && fault.Kind == volumes.Failed {
			c.Next = "roost service restart " + image[:max(0, strings.LastIndex(image, "-"))]
		}
	}
}
