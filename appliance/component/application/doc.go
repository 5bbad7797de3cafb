// Package application installs the applications of the site configuration with Helm, on the active controller.
//
// Each application has one record in the store. A pure function decides the next step from the record and the
// configuration (step.go), and a worker performs it and stores the result (worker.go). The record announces each
// effect, and each effect may run twice, so a successor continues after a power cut or a failover.
//
// Promises:
//   - Nothing begins before the registry has the entire package, or while a restored site waits for its data.
//   - A version that fails is rolled back with its Secrets, which needs no uplink. It is not tried again until somebody
//     asks for that. An interrupted one is rolled back, and tried once more.
//   - Helm has the rights of an admin of the namespace, and only in one that operators may edit, unless the
//     application is clusterWide.
//   - Helm deletes no claim. Package helm marks them, and an admission policy refuses what that misses.
//   - A release that the site has not installed is changed only with adopt, and none is uninstalled without a
//     [store.ApplicationRemoval].
//
// Rejected: Helm's --rollback-on-failure, which would neither restore the Secrets nor outlast a failover; undoing
// changes that somebody makes with kubectl, which would fight with autoscalers and with repairs.
package application
