package spec

import (
	"fmt"
	"time"
)

// MaxVMGrace is the longest time that a host waits for its VMs to shut down. The rest of a restart must fit into the
// ten minutes after which the site reports it as late.
const MaxVMGrace = 5 * time.Minute

// Grace returns the time that VMs have to shut down when their host stops them.
func (o OpenStack) Grace() time.Duration {
	if d, err := time.ParseDuration(o.ShutdownGracePeriod); err == nil {
		return d
	}
	return 3 * time.Minute
}

func (o OpenStack) validateGrace() error {
	d, err := time.ParseDuration(o.ShutdownGracePeriod)
	if o.ShutdownGracePeriod != "" && (err != nil || d < time.Second || d > MaxVMGrace) {
		return fmt.Errorf("cannot use shutdownGracePeriod %s of OpenStack: want 1s to 5m, such as 90s",
			o.ShutdownGracePeriod)
	}
	return nil
}
