package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/spec"
)

const (
	platformFlag = "platform-cpus"
	pagesFlag    = "huge-pages"
)

// resourceFlags hold the flags that reserve a host's CPUs and huge pages.
type resourceFlags struct {
	platform string
	pages    []string
}

func (r *resourceFlags) define(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.platform, platformFlag, "",
		"CPUs to reserve for the system, its services and interrupts, for example 0-1; workloads get all others")
	f.StringSliceVar(&r.pages, pagesFlag, nil,
		"huge pages to reserve: SIZE=COUNT, or SIZE=COUNT@NODE on one NUMA node; SIZE is 2Mi or 1Gi")
}

// parse returns the resources that the flags describe.
func (r *resourceFlags) parse() (*spec.Resources, error) {
	out := &spec.Resources{CPU: spec.CPUAllocation{Platform: spec.CPUs(r.platform)}}
	for _, text := range r.pages {
		pages, err := spec.ParseHugePages(text)
		if err != nil {
			return nil, err
		}
		out.HugePages = append(out.HugePages, *pages)
	}
	return out, out.Validate()
}
