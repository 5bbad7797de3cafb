// Package openstack is the site's side of OpenStack, and the names that the site shares with its hosts. [Authority]
// issues the secrets and certificates, [Grant] keeps a VM from running twice, and [Sessions] logs the site's control
// plane in. It imports no package that runs on a host:
//
//   - controlplane runs the APIs and their databases on a controller.
//   - hypervisor runs VMs.
//   - deployment has what both of them need: the plan, units, secrets on a host, and the common steps.
//   - oslo writes the settings of the services.
//   - tlsproxy has the proxies in front of the APIs and between the hosts.
//   - forecast predicts the restarts that a change of the configuration causes.
//   - session logs in to the APIs, and nova is the hosts' client for VMs.
//   - vm and vmimage implement the verbs for VMs and their images.
//
// Only keystone users and the message queue have passwords. The database identifies each service by its Unix user,
// which the kernel attests on a socket. Secrets are generated once per site, kept in its store, issued to controllers
// over mutual TLS, and stored there in a root-only directory and in configuration files that one group can read. They
// are never in arguments, units, logs or images.
package openstack
