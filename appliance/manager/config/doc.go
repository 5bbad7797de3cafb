// Package config manages the configuration of a site and of its hosts, and renders it into files.
//
// # On the site
//
// A site has one configuration, [spec.SiteConfig]. Each host has overrides, [spec.Difference], stored as a merge
// patch. [Manager] derives the host's configuration, [spec.Config], from both. The host receives only the result.
//
// Until an operator first changes the site configuration, it is taken from the site's controller and no overrides are
// recorded. From then on, a host follows the site in every field that was equal.
//
// Promises:
//   - A change of the site is refused entirely if the result would be invalid for any host.
//   - It is written in one transaction. Hosts are then updated one by one, so the site can be of any size;
//     [Manager.Ensure] completes an interrupted update.
//   - Changes by other writers are never overwritten; the digest detects them. Values that then differ from the
//     site's become overrides.
//   - A component that the site removes is removed from all hosts, including those that override part of it.
//   - After a rollback, the settings of the later release remain in the store and on hosts, but are not shown.
//   - The role operator changes only the settings that are listed for it, and never makes a firewall admit more.
//   - A plan names the components, backup targets and protections that a change removes or weakens, so that the API
//     can demand a confirmation.
//   - An omitted setting has the same default on every site. [Migration] brings a site of an earlier release there.
//
// Rejected: deriving on every host report without storing the result (the previous release could not read it); merging
// lists item by item (it would be hard to see which disks a host has).
//
// # On the host
//
// [Render] turns a committed configuration into the generated part of /etc, as a value. `roostd render` writes it
// before sysinit.target at every boot, from /var alone, without the network or the store. /etc is volatile, so
// obsolete files are gone after a boot.
//
// CPUs and memory are also assigned through files, during boot: systemd confines system services to the platform's
// CPUs, and systemd-tmpfiles moves interrupts and kernel work queues there and reserves huge pages. If fragmentation
// prevents reserving all pages, the inventory shows it. Only the isolation of the other CPUs needs kernel arguments;
// the platform's CPUs determine the signed add-on that has them.
//
// Promises: the same configuration yields the same bytes; a configuration that [spec.Config.Validate] accepts cannot
// inject other settings into any file. Rejected: hugepages= on the kernel command line (it is signed, and the same on
// all hosts); a list of isolated CPUs (the kubelet assigns any CPU that is not reserved); templates (a value with a
// newline would become another setting); editing files in place (the result would depend on history).
package config
