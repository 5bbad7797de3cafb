package kubernetes

import (
	"fmt"

	"roost/appliance/component"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// egressFile is the API server's environment. It may contain the proxy's password, and only systemd reads it.
const egressFile = runDir + "/apiserver.env"

// egressEnvironment returns the text of [egressFile]; empty unless the OIDC issuer is behind the site's proxy.
func egressEnvironment(c *spec.Config) string {
	if o := c.Kubernetes.OIDC; o == nil || !o.UseProxy || c.Proxy == nil {
		return ""
	}
	env := egress.Environment(c)
	return fmt.Sprintf("HTTPS_PROXY=%q\nNO_PROXY=%q\n", env.HTTPSProxy, env.NoProxy)
}

func (p plan) egressFiles() []component.File {
	if !p.control || p.egress == "" {
		return nil
	}
	return []component.File{{Path: egressFile, Mode: 0o600, Text: p.egress}}
}

// withEgress gives a unit that environment.
func (p plan) withEgress(u component.Unit) component.Unit {
	if p.egress != "" {
		u.Lines = append(u.Lines, "EnvironmentFile=/"+egressFile)
		u.Reads = append(u.Reads, egressFile)
	}
	return u
}
