package spec

// WithoutAccounts returns the configuration without the user names and secrets that a site file must not have.
func (c *Config) WithoutAccounts() *Config {
	out := c.Public()
	out.Network = out.Network.withAuths(func(string, Auth) *Auth { return nil })
	if out.Proxy != nil {
		out.Proxy = new(*out.Proxy)
		out.Proxy.Username = ""
	}
	if out.UPS.HasAccount() {
		out.UPS = nil
	}
	if out.Kubernetes != nil { // Public has copied the registries
		for i := range out.Kubernetes.Registries {
			out.Kubernetes.Registries[i].Username = ""
		}
	}
	return out
}
