// Package forecast predicts which services of OpenStack a change of a host's configuration restarts. It renders the
// host's units and files as the host would, before and after the change, and needs no access to the host.
package forecast
