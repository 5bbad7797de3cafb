// Package appliance has no code. Its subdirectories hold everything that runs on a site's hosts, and the client side.
//
//   - Programs in an image: roostd, initrd and volumed.
//   - Wiring: daemon runs the agents of a host, control runs the control plane of a controller, and seed runs the
//     temporary control plane that installs a site's first controller.
//   - Types: api is the REST API's vocabulary, and spec is the configuration.
//   - State: store is the site's database, on embedded etcd. quorum manages its voters, and backup saves it.
//   - Managers: enrol, host, config, software, component, fault and trust. A Manager reconciles spec and status on the
//     active controller, and its Agent acts on each host. Managers communicate only through the store.
//   - Site address: service/vip holds the virtual IP, and service/proxy forwards its ports to the components.
//   - Interfaces: server (REST API), console (web console), client, and command (the verbs of roost).
//   - Host access: linux, inventory and journal.
package appliance
