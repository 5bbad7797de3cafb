// Package member manages this host's membership in the site's etcd cluster: joining, address changes, removal, and
// recovery. Package quorum is the other side, which adds and removes members on the active controller.
//
// A [Node] is a controller or a witness. It gets a [Membership] from the active controller, and then watches for two
// events that the store cannot detect itself: that the cluster was replaced without it ([Node.WatchRemoval]), and that
// the host's address changed ([AddressWatch]). A site's only controller has no membership.
//
// There are three kinds of recovery:
//   - [Node.Rejoin] replaces a member's lost or obsolete data with a copy from the leader.
//   - [Repair] restores the newest backup if no other member has a copy.
//   - [Node.ForceNewCluster] makes this controller the only voter after a permanent loss of quorum.
//
// Promises: a membership is replaced atomically, together with its key and certificate; a member sets its data aside
// only after an active controller has answered, because the data may otherwise be needed for quorum.
package member
